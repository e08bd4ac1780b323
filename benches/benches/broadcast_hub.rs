//! Compares the hub with tokio's broadcast channel. The time is per delivery: one message that
//! reaches one subscriber, including its share of the cost of publishing.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use benches::{Contender, Suite};
use broadcast_hub::{channel, lock};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Barrier;
#[cfg(feature = "competitors")]
use tokio::sync::broadcast;
use tokio::task::{JoinSet, yield_now};

/// The capacity is larger than any burst, so that no subscriber misses a message.
const CAPACITY: usize = 128;

pub(crate) fn run(suite: &mut Suite) {
    one(suite);
    bursts(suite);
}

/// The operations that the benchmark needs, under the same names for every contender.
///
/// In the implementations, a call such as `self.publish(..)` reaches the inherent method.
trait Hub: Send + Sync + 'static {
    type Subscriber: Send + 'static;
    fn new() -> Self;
    async fn subscribe(&self) -> Self::Subscriber;
    fn publish(&self, number: u64) -> impl Future<Output = ()> + Send;
    fn recv(subscriber: &mut Self::Subscriber) -> impl Future<Output = u64> + Send;
}

impl Hub for lock::Hub<u64> {
    type Subscriber = lock::Subscriber<u64>;

    fn new() -> Self {
        Self::new(CAPACITY)
    }

    async fn subscribe(&self) -> Self::Subscriber {
        self.subscribe()
    }

    async fn publish(&self, number: u64) {
        self.publish(number);
    }

    async fn recv(subscriber: &mut Self::Subscriber) -> u64 {
        subscriber.recv().await.expect("the hub is open").message
    }
}

impl Hub for channel::Hub<u64> {
    type Subscriber = channel::Subscriber<u64>;

    fn new() -> Self {
        Self::new(CAPACITY)
    }

    async fn subscribe(&self) -> Self::Subscriber {
        self.subscribe().await
    }

    async fn publish(&self, number: u64) {
        self.publish(number).await;
    }

    async fn recv(subscriber: &mut Self::Subscriber) -> u64 {
        subscriber.recv().await.expect("the hub is open").message
    }
}

#[cfg(feature = "competitors")]
impl Hub for broadcast::Sender<u64> {
    type Subscriber = broadcast::Receiver<u64>;

    fn new() -> Self {
        Self::new(CAPACITY)
    }

    async fn subscribe(&self) -> Self::Subscriber {
        self.subscribe()
    }

    async fn publish(&self, number: u64) {
        self.send(number).expect("there are subscribers");
    }

    async fn recv(subscriber: &mut Self::Subscriber) -> u64 {
        subscriber.recv().await.expect("no subscriber lags")
    }
}

/// Publishes bursts of messages, each after all subscribers have received the previous one, and
/// returns how long that took.
async fn deliver<H: Hub>(subscribers: u64, burst_size: u64, bursts: u64) -> Duration {
    let hub = H::new();
    let bursts_received = Arc::new(AtomicU64::new(0));
    let ready = Arc::new(Barrier::new(subscribers as usize + 1));
    let numbers = move |burst: u64| burst * burst_size..(burst + 1) * burst_size;

    let mut readers = JoinSet::new();
    for _ in 0..subscribers {
        let ready = Arc::clone(&ready);
        let bursts_received = Arc::clone(&bursts_received);
        let mut subscriber = hub.subscribe().await;
        readers.spawn(async move {
            ready.wait().await;
            for burst in 0..bursts {
                for number in numbers(burst) {
                    assert_eq!(H::recv(&mut subscriber).await, number);
                }
                bursts_received.fetch_add(1, Relaxed);
            }
        });
    }
    ready.wait().await;

    // `block_on` does not run on a worker thread, so the publisher is a task too.
    let publisher = tokio::spawn(async move {
        let start = Instant::now();
        for burst in 0..bursts {
            for number in numbers(burst) {
                hub.publish(number).await;
            }
            while bursts_received.load(Relaxed) < (burst + 1) * subscribers {
                yield_now().await;
            }
        }
        start.elapsed()
    });
    // If a reader fails its check, this panics instead of leaving the publisher to wait forever.
    readers.join_all().await;
    publisher.await.expect("the publisher does not panic")
}

fn one(suite: &mut Suite) {
    let about = "each message wakes all subscribers, which are tasks on one thread.";
    let runtime = Builder::new_current_thread().build().unwrap();
    let mut scenario = suite.scenario("broadcast-hub/one", "subscribers", about);
    for subscribers in [1, 1_000] {
        scenario.compare(subscribers as usize, contenders(&runtime, subscribers, 1));
    }
}

fn bursts(suite: &mut Suite) {
    let about = "messages are published in bursts of 64, to 100 subscribers.";
    let mut scenario = suite.scenario("broadcast-hub/bursts", "threads", about);
    for threads in scenario.with_cores(&[1]) {
        let runtime = Builder::new_multi_thread().worker_threads(threads).build().unwrap();
        scenario.compare(threads, contenders(&runtime, 100, 64));
    }
}

fn contenders(runtime: &Runtime, subscribers: u64, burst_size: u64) -> Vec<Contender<'_>> {
    vec![
        Contender::new("lock", timer::<lock::Hub<u64>>(runtime, subscribers, burst_size)),
        Contender::new("channel", timer::<channel::Hub<u64>>(runtime, subscribers, burst_size)),
        #[cfg(feature = "competitors")]
        Contender::new("tokio", timer::<broadcast::Sender<u64>>(runtime, subscribers, burst_size)),
    ]
}

/// Returns a function that measures the time for a given number of deliveries.
fn timer<H: Hub>(runtime: &Runtime, subscribers: u64, burst_size: u64) -> impl Fn(u64) -> Duration {
    move |deliveries| {
        let per_burst = subscribers * burst_size;
        let bursts = deliveries.div_ceil(per_burst);
        let elapsed = runtime.block_on(deliver::<H>(subscribers, burst_size, bursts));
        // Only whole bursts are published, so scale the time to the requested number.
        elapsed.mul_f64(deliveries as f64 / (per_burst * bursts) as f64)
    }
}
