//! Measures the time per published message, until every matching subscriber has received it.
//!
//! Publishing never waits, so a publisher at full speed would make the subscribers miss messages.
//! It therefore sends a burst, and then waits until all subscribers have caught up.

use std::time::{Duration, Instant};

use benches::{Contender, Scenario};
use criterion::Criterion;
use tokio::runtime::Runtime;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// The number of messages in a burst. Every number of topics must divide it.
const BURST: usize = 256;
const CAPACITY: usize = 4 * BURST;
const TIMEOUT: Duration = Duration::from_mins(1);

pub(crate) fn run(criterion: &mut Criterion) {
    one_topic(criterion);
    many_topics(criterion);
}

/// Spreads the subscribers evenly over the topics, and publishes to each topic in turn. This is a
/// macro because the variants share no trait.
macro_rules! deliveries {
    ($variant:ident, $subscribers:expr, $topics:expr) => {
        move |messages: u64| {
            let bursts = messages.div_ceil(BURST as u64);
            let topics: Vec<_> = (0..$topics).map(|number| format!("rooms/{number}")).collect();
            let share = BURST / topics.len();

            let measure = async move {
                let pub_sub = pub_sub::$variant::PubSub::new(CAPACITY);
                let (caught_up, mut reports) = mpsc::channel($subscribers);
                let mut tasks = JoinSet::new();
                for index in (0..topics.len()).cycle().take($subscribers) {
                    let mut subscriber = pub_sub.subscribe(&topics[index]).expect("a valid topic");
                    let caught_up = caught_up.clone();
                    tasks.spawn(async move {
                        let mut correct = 0;
                        loop {
                            caught_up.send(()).await.expect("the publisher is running");
                            for _ in 0..share {
                                let Some((missed, message)) = subscriber.recv().await else {
                                    return correct;
                                };
                                correct += u64::from(missed == 0 && message.body == index);
                            }
                        }
                    });
                }
                wait_for_reports(&mut reports, $subscribers).await;

                let start = Instant::now();
                for _ in 0..bursts {
                    for (index, topic) in topics.iter().enumerate().cycle().take(BURST) {
                        pub_sub.publish(topic, index);
                    }
                    wait_for_reports(&mut reports, $subscribers).await;
                }
                let elapsed = start.elapsed();

                drop(pub_sub);
                for correct in tasks.join_all().await {
                    assert_eq!(correct, bursts * share as u64);
                }
                elapsed
            };
            let published = bursts * BURST as u64;
            run_as_task(measure).mul_f64(messages as f64 / published as f64)
        }
    };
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

/// `pub-sub/one-topic` by subscribers: all subscribers follow the same topic, so each of them
/// receives every message.
fn one_topic(criterion: &mut Criterion) {
    let mut scenario = Scenario::new(criterion, "pub-sub/one-topic");
    for subscribers in [1, 64] {
        let lock = Contender::new("lock", deliveries!(lock, subscribers, 1));
        let channel = Contender::new("channel", deliveries!(channel, subscribers, 1));
        scenario.compare(subscribers, vec![lock, channel]);
    }
}

/// `pub-sub/many-topics` by subscribers: each subscriber follows a topic of its own, so every
/// message is meant for only one of them.
fn many_topics(criterion: &mut Criterion) {
    let mut scenario = Scenario::new(criterion, "pub-sub/many-topics");
    for subscribers in [4, 64] {
        let lock = Contender::new("lock", deliveries!(lock, subscribers, subscribers));
        let channel = Contender::new("channel", deliveries!(channel, subscribers, subscribers));
        scenario.compare(subscribers, vec![lock, channel]);
    }
}
