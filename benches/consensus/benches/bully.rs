//! Measures how long Bully and the ring take to replace a leader, and what a message costs in each
//! variant. The contenders are built by macros because they share no trait.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;
use std::time::{Duration, Instant};

use benches::{Contender, Scenario, settings};
use bully::Message;
use criterion::{Criterion, criterion_group, criterion_main};
use parking_lot::Mutex;
use tokio::runtime::Runtime;
use tokio::sync::mpsc;

const MAX_DELAY: Duration = Duration::from_millis(2);

/// Crashes and restarts the leader repeatedly, and adds up the time until all follow its successor.
macro_rules! failovers {
    ($algorithm:ident, $size:expr) => {
        |crashes| {
            use $algorithm::{Core, Node, NodeId};

            let nodes = Arc::new(Mutex::new(BTreeMap::<NodeId, Node>::new()));
            let start = |id| {
                let peers = Arc::clone(&nodes);
                let send = move |to, message| {
                    if let Some(peer) = peers.lock().get(&to) {
                        peer.receive(id, message);
                    }
                };
                let node = Node::start(Core::new(id, 1..=$size, MAX_DELAY, 0), send, |_| ready(()));
                nodes.lock().insert(id, node);
            };
            let all_follow = async |id| {
                let leaders: Vec<_> = nodes.lock().values().map(Node::leader).collect();
                for mut leader in leaders {
                    let follows =
                        leader.wait_for(|token| token.is_some_and(|token| token.id == id));
                    follows.await.expect("the node is running");
                }
            };

            Runtime::new().expect("a runtime").block_on(async {
                for id in 1..=$size {
                    start(id);
                }
                let mut total = Duration::ZERO;
                for _ in 0..crashes {
                    all_follow($size).await;

                    let crashed_at = Instant::now();
                    nodes.lock().remove(&$size);
                    all_follow($size - 1).await;
                    total += crashed_at.elapsed();

                    start($size);
                }
                total
            })
        }
    };
}

/// `bully/crash` by nodes: the time from the leader's crash until all nodes follow its successor,
/// with a `max_delay` of 2 ms.
fn crash(criterion: &mut Criterion) {
    let mut scenario = Scenario::new(criterion, "bully/crash");
    for size in [3, 9] {
        let bully = Contender::new("bully", failovers!(bully, size));
        let ring = Contender::new("ring", failovers!(ring, size));
        scenario.compare(size as usize, vec![bully, ring]);
    }
}

/// Sends a node one `Election` after another, and waits for each `Ok`.
macro_rules! round_trips {
    ($variant:ident) => {
        |requests| {
            Runtime::new().expect("a runtime").block_on(async {
                let (network, mut sent) = mpsc::channel(8);
                let send = move |_, message| _ = network.try_send(message);
                // The node waits hours for node 3, so no timeout fires during the measurement.
                let core = bully::Core::new(2, 1..=3, Duration::from_hours(1), 0);
                let node = bully::$variant::Node::start(core, send, |_| ready(()));
                assert_eq!(sent.recv().await, Some(Message::Election));

                let start = Instant::now();
                for _ in 0..requests {
                    node.receive(1, Message::Election);
                    assert_eq!(sent.recv().await, Some(Message::Ok));
                }
                start.elapsed()
            })
        }
    };
}

/// `bully/answer` by senders: a node receives `Election` and answers `Ok`.
fn answer(criterion: &mut Criterion) {
    let channel = Contender::new("channel", round_trips!(channel));
    let lock = Contender::new("lock", round_trips!(lock));
    Scenario::new(criterion, "bully/answer").compare(1, vec![channel, lock]);
}

criterion_group!(name = all; config = settings(); targets = crash, answer);
criterion_main!(all);
