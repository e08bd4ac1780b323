//! Measures the time per published message, until every matching subscriber has received it.
//!
//! Publishing never waits, so a publisher at full speed would make the subscribers miss messages.
//! It therefore sends a burst, and then waits until all subscribers have caught up.

use std::time::{Duration, Instant};

use benches::{Contender, Suite};
use pub_sub::{Received, channel, lock};
use tokio::runtime::Runtime;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// The number of messages in a burst. Every number of topics must divide it.
const BURST: usize = 256;
const CAPACITY: usize = 4 * BURST;
const TIMEOUT: Duration = Duration::from_mins(1);

pub(crate) fn run(suite: &mut Suite) {
    one_topic(suite);
    many_topics(suite);
}

fn one_topic(suite: &mut Suite) {
    let about = "all subscribers follow the same topic, so each of them receives every message.";
    let mut scenario = suite.scenario("pub-sub/one-topic", "subscribers", about);
    for subscribers in [1, 64] {
        scenario.compare(subscribers, contenders(Audience { subscribers, topics: 1 }));
    }
}

fn many_topics(suite: &mut Suite) {
    let about = "each subscriber follows a topic of its own, so every message is meant for only \
                 one of them.";
    let mut scenario = suite.scenario("pub-sub/many-topics", "subscribers", about);
    for subscribers in [4, 64] {
        scenario.compare(subscribers, contenders(Audience { subscribers, topics: subscribers }));
    }
}

/// The number of subscribers, and the number of topics over which they are spread evenly.
#[derive(Clone, Copy)]
struct Audience {
    subscribers: usize,
    topics: usize,
}

fn contenders(audience: Audience) -> Vec<Contender<'static>> {
    vec![
        contender::<lock::PubSub<usize>>("lock", audience),
        contender::<channel::PubSub<usize>>("channel", audience),
    ]
}

fn contender<B: Broker>(name: &'static str, audience: Audience) -> Contender<'static> {
    Contender::new(name, move |messages| {
        let bursts = messages.div_ceil(BURST as u64);
        let published = bursts * BURST as u64;
        let elapsed = run_as_task(measure::<B>(audience, bursts));
        elapsed.mul_f64(messages as f64 / published as f64)
    })
}

/// Times the bursts, which go to each topic in turn. A message's body is the index of its topic.
async fn measure<B: Broker>(audience: Audience, bursts: u64) -> Duration {
    let topics: Vec<_> = (0..audience.topics).map(|index| format!("rooms/{index}")).collect();
    let share = BURST / topics.len();

    let broker = B::start();
    let (caught_up, mut reports) = mpsc::channel(audience.subscribers);
    let mut tasks = JoinSet::new();
    for index in (0..topics.len()).cycle().take(audience.subscribers) {
        let subscription = broker.follow(&topics[index]);
        tasks.spawn(receive_bursts(subscription, index, share, caught_up.clone()));
    }
    wait_for_reports(&mut reports, audience.subscribers).await;

    let start = Instant::now();
    for _ in 0..bursts {
        for (index, topic) in topics.iter().enumerate().cycle().take(BURST) {
            broker.send(topic, index);
        }
        wait_for_reports(&mut reports, audience.subscribers).await;
    }
    let elapsed = start.elapsed();

    drop(broker);
    for correct in tasks.join_all().await {
        assert_eq!(correct, bursts * share as u64);
    }
    elapsed
}

/// Receives `share` messages of each burst, and reports whenever it is ready for the next burst.
///
/// Once the broker is dropped, it returns the number of messages that were delivered correctly.
async fn receive_bursts<S: Subscription>(
    mut subscription: S,
    topic_index: usize,
    share: usize,
    caught_up: mpsc::Sender<()>,
) -> u64 {
    let mut correct = 0;
    loop {
        caught_up.send(()).await.expect("the publisher is running");
        for _ in 0..share {
            let Some(delivery) = subscription.next_delivery().await else { return correct };
            correct += u64::from(delivery.missed == 0 && delivery.body == topic_index);
        }
    }
}

async fn wait_for_reports(reports: &mut mpsc::Receiver<()>, subscribers: usize) {
    for _ in 0..subscribers {
        reports.recv().await.expect("the subscribers are running");
    }
}

/// Runs the publisher on the same worker threads as the subscribers, as a server would.
fn run_as_task(measure: impl Future<Output = Duration> + Send + 'static) -> Duration {
    let runtime = Runtime::new().expect("a runtime");
    let task = runtime.spawn(async { timeout(TIMEOUT, measure).await });
    runtime.block_on(task).expect("the checks pass").expect("every message is delivered")
}

/// What the benchmark needs from a variant.
trait Broker: Send + 'static {
    type Subscriber: Subscription;

    fn start() -> Self;
    fn follow(&self, topic: &str) -> Self::Subscriber;
    fn send(&self, topic: &str, body: usize);
}

trait Subscription: Send + 'static {
    fn next_delivery(&mut self) -> impl Future<Output = Option<Delivery>> + Send;
}

struct Delivery {
    /// The number of messages that the subscriber missed before this one.
    missed: u64,
    body: usize,
}

macro_rules! impl_for_variant {
    ($variant:ident) => {
        impl Broker for $variant::PubSub<usize> {
            type Subscriber = $variant::Subscriber<usize>;

            fn start() -> Self {
                Self::new(CAPACITY)
            }

            fn follow(&self, topic: &str) -> Self::Subscriber {
                self.subscribe(topic).expect("a valid topic")
            }

            fn send(&self, topic: &str, body: usize) {
                self.publish(topic, body);
            }
        }

        impl Subscription for $variant::Subscriber<usize> {
            async fn next_delivery(&mut self) -> Option<Delivery> {
                let Received { missed, message } = self.recv().await?;
                Some(Delivery { missed, body: message.body })
            }
        }
    };
}

impl_for_variant!(lock);
impl_for_variant!(channel);
