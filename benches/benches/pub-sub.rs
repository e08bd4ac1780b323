//! Compares the variants of pub-sub, by the number of subscribers.
//!
//! In one iteration, every subscriber receives one message. Publishing never waits, so after each
//! burst the publisher lets the subscribers catch up. Otherwise they would miss messages.

use std::sync::Arc;

use benches::{Group, Run, Sweep, time_tasks};
use criterion::{Bencher, BenchmarkId};
use futures_util::FutureExt;
use pub_sub::{channel, lock};
use tokio::runtime::Runtime;
use tokio::sync::Barrier;

const SUBSCRIBERS: Sweep = Sweep { values: &[2.0, 8.0, 64.0], unit: "subscribers" };

/// The number of messages that each topic gets in one burst.
const BURST: u64 = 32;

fn main() {
    let mut run = Run::start("pub-sub", "received message");
    run.sweep("on one topic", ONE_TOPIC, SUBSCRIBERS, one_topic);
    run.sweep("on many topics", MANY_TOPICS, SUBSCRIBERS, many_topics);
    run.finish();
}

const ONE_TOPIC: &str = "All subscribers follow the same topic, so one message reaches them all.";

fn one_topic(group: &mut Group<'_>, subscribers: f64) {
    compare(group, &Audience { subscribers: subscribers as usize, topics: 1 });
}

const MANY_TOPICS: &str = "Each subscriber follows a topic of its own, and gets its own message.";

fn many_topics(group: &mut Group<'_>, subscribers: f64) {
    let subscribers = subscribers as usize;
    compare(group, &Audience { subscribers, topics: subscribers });
}

/// The number of subscribers, and the number of topics over which they are spread evenly.
struct Audience {
    subscribers: usize,
    topics: usize,
}

fn compare(group: &mut Group<'_>, audience: &Audience) {
    let id = |name| BenchmarkId::new(name, audience.subscribers);
    group.bench_with_input(id("channel"), audience, deliver::<channel::PubSub<_>>);
    group.bench_with_input(id("lock"), audience, deliver::<lock::PubSub<_>>);
}

fn deliver<B: Broker>(bencher: &mut Bencher<'_>, audience: &Audience) {
    let runtime = Runtime::new().expect("the threads start");
    bencher.iter_custom(|messages| {
        let topics: Vec<_> = (0..audience.topics).map(|index| format!("rooms/{index}")).collect();
        // A subscriber may still have to skip the other topics' messages of the previous burst.
        let broker = B::with_capacity(2 * BURST as usize * topics.len());
        let caught_up = Arc::new(Barrier::new(audience.subscribers + 1));
        let mut tasks = Vec::new();
        for topic in topics.iter().cycle().take(audience.subscribers) {
            tasks.push(receive::<B>(broker.follow(topic), Arc::clone(&caught_up)).boxed());
        }
        tasks.push(publish(broker, topics, messages, caught_up).boxed());

        let timed = time_tasks(&runtime, tasks);
        assert_eq!(timed.results, vec![messages; audience.subscribers + 1], "a wrong delivery");
        timed.elapsed.div_f64(audience.subscribers as f64)
    });
}

/// Publishes numbered messages to each topic, drops the broker, and returns their number.
async fn publish(
    broker: impl Broker,
    topics: Vec<String>,
    messages: u64,
    caught_up: Arc<Barrier>,
) -> u64 {
    for number in 1..=messages {
        for topic in &topics {
            broker.send(topic, number);
        }
        if number.is_multiple_of(BURST) {
            caught_up.wait().await;
        }
    }
    messages
}

/// Returns the number of messages that arrived.
async fn receive<B: Broker>(mut subscriber: B::Subscriber, caught_up: Arc<Barrier>) -> u64 {
    let mut received = 0;
    while let Some(number) = B::next(&mut subscriber).await {
        received += 1;
        if number.is_multiple_of(BURST) {
            caught_up.wait().await;
        }
    }
    received
}

/// What the benchmarks need from a variant.
trait Broker: Send + 'static {
    type Subscriber: Send;

    fn with_capacity(capacity: usize) -> Self;
    fn follow(&self, topic: &str) -> Self::Subscriber;
    fn send(&self, topic: &str, number: u64);
    fn next(subscriber: &mut Self::Subscriber) -> impl Future<Output = Option<u64>> + Send;
}

macro_rules! impl_broker {
    ($variant:ident) => {
        impl Broker for $variant::PubSub<u64> {
            type Subscriber = $variant::Subscriber<u64>;

            fn with_capacity(capacity: usize) -> Self {
                Self::new(capacity)
            }

            fn follow(&self, topic: &str) -> Self::Subscriber {
                self.subscribe(topic).expect("the topic is valid")
            }

            fn send(&self, topic: &str, number: u64) {
                self.publish(topic, number);
            }

            async fn next(subscriber: &mut Self::Subscriber) -> Option<u64> {
                subscriber.recv().await.map(|received| received.message.body)
            }
        }
    };
}

impl_broker!(channel);
impl_broker!(lock);
