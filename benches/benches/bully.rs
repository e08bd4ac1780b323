//! Measures how much time and how many messages Bully and the ring need to replace a leader, and
//! what a message costs in each variant. Macros build the contenders, because they share no trait.

use std::collections::BTreeMap;
use std::future::ready;
use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

use benches::{Contender, Scenario, figure, figures};
use bully::Message;
use criterion::{BenchmarkId, Criterion, SamplingMode};
use parking_lot::Mutex;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc;

const MAX_DELAY: Duration = Duration::from_millis(2);
const CLUSTER_SIZES: [u64; 3] = [3, 9, 27];

pub(crate) fn run(criterion: &mut Criterion) {
    crash(criterion);
    answer(criterion);
}

/// Crashes and restarts the leader repeatedly, and adds up the time until all follow its successor.
///
/// The nodes have the ids 1 to `$size`, and the highest one that is running leads.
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
    // Timeouts make these times long and steady, so this takes fewer samples than a `Scenario`.
    let mut group = criterion.benchmark_group("bully/crash");
    group.sampling_mode(SamplingMode::Flat).sample_size(10);
    group.warm_up_time(Duration::from_millis(1)).measurement_time(Duration::from_millis(200));

    for size in CLUSTER_SIZES {
        group.bench_function(BenchmarkId::new("bully", size), |bencher| {
            bencher.iter_custom(failovers!(bully, size));
        });
        group.bench_function(BenchmarkId::new("ring", size), |bencher| {
            bencher.iter_custom(failovers!(ring, size));
        });
    }
}

/// Sends a node one `Election` after another, and waits for each `Ok`.
macro_rules! round_trips {
    ($variant:ident) => {
        |requests| {
            // With a second thread, nearly all of the time would go into waking it.
            let runtime = Builder::new_current_thread().enable_time().build().expect("a runtime");
            runtime.block_on(async {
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

/// Simulates a crash of the leader, and counts the messages until all nodes follow its successor.
///
/// The clock is simulated and every message takes one millisecond, so the count is deterministic.
macro_rules! messages_per_failover {
    ($algorithm:ident, $size:expr) => {{
        use $algorithm::{Core, NodeId, Outgoing};

        struct Simulation {
            now: Duration,
            cores: BTreeMap<NodeId, Core>,
            /// The messages that arrive in the next step, each with its sender.
            in_flight: Vec<(NodeId, Outgoing)>,
        }

        impl Simulation {
            /// Runs until `leader` is elected, and returns the number of messages that were sent.
            fn elect(&mut self, leader: NodeId) -> usize {
                let mut sent = 0;
                while !self.has_settled_on(leader) {
                    self.now += Duration::from_millis(1);
                    assert!(self.now < Duration::from_mins(1), "node {leader} was not elected");
                    self.deliver();
                    self.tick();
                    sent += self.in_flight.len();
                }
                sent
            }

            fn has_settled_on(&self, leader: NodeId) -> bool {
                let follows = |core: &Core| core.leader().is_some_and(|token| token.id == leader);
                self.in_flight.is_empty() && self.cores.values().all(follows)
            }

            /// Delivers the messages in flight, except those to a crashed node.
            fn deliver(&mut self) {
                for (from, Outgoing { to, message }) in mem::take(&mut self.in_flight) {
                    if let Some(core) = self.cores.get_mut(&to) {
                        core.receive(self.now, from, message);
                    }
                }
            }

            /// Lets every node handle its timeouts, save its epoch and send its messages.
            fn tick(&mut self) {
                for (&id, core) in &mut self.cores {
                    core.tick(self.now);
                    if let Some(epoch) = core.take_epoch_to_save() {
                        core.epoch_saved(self.now, epoch);
                    }
                    for outgoing in core.take_messages() {
                        self.in_flight.push((id, outgoing));
                    }
                }
            }
        }

        let new_core = |id| (id, Core::new(id, 1..=$size, MAX_DELAY, 0));
        let cores = (1..=$size).map(new_core).collect();
        let mut simulation = Simulation { now: Duration::ZERO, cores, in_flight: Vec::new() };
        simulation.elect($size);

        simulation.cores.remove(&$size);
        simulation.elect($size - 1) as f64
    }};
}

/// Reports the number of messages that replace a crashed leader, including acknowledgments.
///
/// As in the timed scenario, the ring is in ascending order of ids, which is its best case. All of
/// Bully's followers miss the same heartbeat and start an election, which is its worst case.
pub(crate) fn count_messages() {
    let mut criterion = figures("messages").configure_from_args();
    for size in CLUSTER_SIZES {
        let bully = || messages_per_failover!(bully, size);
        let ring = || messages_per_failover!(ring, size);
        figure(&mut criterion, "bully/messages", "bully", size as usize, bully);
        figure(&mut criterion, "bully/messages", "ring", size as usize, ring);
    }
}
