//! Recipes for several machines. What one sends reaches the other some milliseconds later.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::spawn;
use tokio::time::sleep;

use super::film::Sign::{self, Failed, Moment, Passed, Refused, Waits, Works};
use super::film::{draw, during, lanes, now, shot};
use super::ms;

/// What each node is at: whoever leads has a bar, and whoever only lives a dotted line.
#[derive(Default)]
struct Roles(BTreeMap<u64, (Option<Sign>, Duration)>);

impl Roles {
    fn look(&mut self, node: u64, sign: Option<Sign>) {
        let (before, since) = *self.0.entry(node).or_insert((sign, now()));
        if before != sign {
            self.0.insert(node, (sign, now()));
            if let Some(before) = before {
                shot(format!("node {node}"), before, since);
            }
        }
    }

    fn end(mut self, recipe: &str) {
        for node in self.0.clone().into_keys() {
            self.look(node, None);
        }
        draw(recipe);
    }
}

/// Draws the picture for Bully or the ring, which have the same methods.
macro_rules! election {
    ($algorithm:ident, $name:literal) => {
        #[tokio::test(start_paused = true)]
        async fn $algorithm() {
            use $algorithm::{Core, Node};

            let nodes = Arc::new(tokio::sync::Mutex::new(BTreeMap::<u64, Node>::new()));
            let start = async |id: u64, saved_epoch| {
                let network = Arc::clone(&nodes);
                let send = move |to, message| {
                    let network = Arc::clone(&network);
                    spawn(async move {
                        sleep(ms(5)).await;
                        if let Some(node) = network.lock().await.get(&to) {
                            node.receive(id, message);
                        }
                    });
                };
                let core = Core::new(id, 1..=5, ms(10), saved_epoch);
                let node = Node::start(core, send, |_| sleep(ms(5)));
                nodes.lock().await.insert(id, node);
            };
            for id in 1..=5 {
                start(id, 0).await;
            }

            let mut roles = Roles::default();
            lanes((1..=5).map(|id| format!("node {id}")));
            for step in 0..250 {
                if step == 80 {
                    nodes.lock().await.remove(&5);
                    shot("node 5 stops", Moment, now());
                } else if step == 190 {
                    start(5, 9).await;
                    shot("it restarts", Moment, now());
                }
                for id in 1..=5 {
                    let sign = nodes.lock().await.get(&id).map(|node| {
                        let is_leader = node.leader().borrow().is_some_and(|token| token.id == id);
                        if is_leader { Works } else { Waits }
                    });
                    roles.look(id, sign);
                }
                sleep(ms(10)).await;
            }
            roles.end($name);
        }
    };
}
election!(bully, "bully");
election!(ring, "ring");

#[tokio::test(start_paused = true)]
async fn failure_detector() {
    let mut detector = failure_detector::Detector::new(ms(300));
    let mut suspected_since = BTreeMap::new();

    for step in 0..90 {
        // The nodes take turns. db-2 has a long outage, and db-3 misses one heartbeat.
        let sender = match step % 6 {
            0 => Some("db-1"),
            2 if !(30..65).contains(&step) => Some("db-2"),
            4 if !(20..26).contains(&step) => Some("db-3"),
            _ => None,
        };
        if let Some(node) = sender {
            let has_recovered = detector.heartbeat(node, now());
            if has_recovered {
                shot(node, Failed, suspected_since[node]);
            }
            shot(node, Passed, now());
        }

        for node in detector.check(now()) {
            suspected_since.insert(node, now());
        }
        sleep(ms(20)).await;
    }
    draw("failure-detector");
}

#[tokio::test(start_paused = true)]
async fn raft() {
    use raft::figure2::{Message, Node, Role};

    const CLUSTER: [u64; 5] = [1, 2, 3, 4, 5];
    let start = |id, saved| Node::new(id, &CLUSTER, saved, fastrand::Rng::with_seed(id));
    let mut nodes = BTreeMap::from(CLUSTER.map(|id| (id, start(id, Vec::new()))));
    let mut disks = BTreeMap::from(CLUSTER.map(|id| (id, Vec::new())));
    let mut in_flight: Vec<Message<u64>> = Vec::new();
    let mut roles = Roles::default();
    let mut leader = 0;
    let mut command = 0;
    let mut proposed_at = now();

    lanes(["client", "node 1", "node 2", "node 3", "node 4", "node 5"]);
    for step in 0..130 {
        sleep(ms(10)).await;
        if step == 55 {
            nodes.remove(&leader);
            shot("the leader stops", Moment, now());
        } else if step == 95 {
            let stopped = CLUSTER.into_iter().find(|id| !nodes.contains_key(id)).unwrap();
            nodes.insert(stopped, start(stopped, disks[&stopped].clone()));
        }

        for message in in_flight.drain(..) {
            if let Some(node) = nodes.get_mut(&message.to) {
                node.receive(message);
            }
        }

        for id in CLUSTER {
            let Some(node) = nodes.get_mut(&id) else {
                roles.look(id, None);
                continue;
            };
            node.tick();
            if now() >= proposed_at && step % 4 == 0 {
                node.propose(command); // Only the leader accepts it.
            }
            let output = node.take_output();
            disks.entry(id).or_default().extend(output.change);
            in_flight.extend(output.messages);

            if matches!(node.role(), Role::Leader { .. }) {
                leader = id;
                roles.look(id, Some(Works));
            } else {
                roles.look(id, Some(Waits));
            }
            if node.committed().iter().any(|entry| entry.command == command) {
                shot("client", Waits, proposed_at);
                shot("client", Passed, now());
                command += 1;
                proposed_at = now() + ms(30);
            }
        }
    }
    roles.end("raft");
}

#[tokio::test(start_paused = true)]
async fn replication() {
    use replication::{Message, Node, NodeId};

    struct InFlight {
        arrival: u32,
        from: NodeId,
        to: NodeId,
        message: Message<u32>,
    }
    const CRASH: u32 = 62;
    const FAILOVER: u32 = 70;

    let mut nodes = [1, 2, 3].map(Node::new);
    let mut network = Vec::new();
    let mut entries_drawn = [0; 3];
    nodes[0].promote(1, [1, 2, 3]).unwrap();
    lanes(["node 1", "node 2", "node 3"]);

    for tick in 0..130 {
        sleep(ms(10)).await;
        if tick == CRASH {
            shot("node 1 fails", Moment, now());
        } else if tick == FAILOVER {
            nodes[1].promote(2, [1, 2, 3]).unwrap();
        }
        if tick % 7 == 0 && tick < 120 && !(CRASH..FAILOVER).contains(&tick) {
            let primary = usize::from(tick >= FAILOVER);
            nodes[primary].write(tick).unwrap();
        }

        for (index, node) in nodes.iter_mut().enumerate() {
            let from = index as NodeId + 1;
            if from == 1 && tick >= CRASH {
                continue;
            }
            for (to, message) in node.take_messages() {
                // Node 3 is far away from the others.
                let delay = if from == 3 || to == 3 { 9 } else { 1 };
                network.push(InFlight { arrival: tick + delay, from, to, message });
            }
            for _ in entries_drawn[index]..node.log().len() {
                shot(format!("node {from}"), Passed, now());
            }
            entries_drawn[index] = node.log().len();
        }

        for packet in network.extract_if(.., |packet| packet.arrival <= tick) {
            nodes[packet.to as usize - 1].receive(packet.from, packet.message);
        }
    }
    draw("replication");
}

#[tokio::test(start_paused = true)]
async fn two_phase_commit() {
    use two_phase_commit::TxId;
    use two_phase_commit::protocol::{Action, CoordinatorState};

    struct Vote {
        from: usize,
        after: Duration,
        is_yes: bool,
    }
    let yes = |from, millis| Vote { from, after: ms(millis), is_yes: true };
    let no = |from, millis| Vote { from, after: ms(millis), is_yes: false };
    let transactions =
        [[yes(0, 90), yes(2, 180), yes(1, 260)], [yes(1, 70), yes(0, 120), no(2, 200)]];

    let mut coordinator = CoordinatorState::recover(Vec::new(), 1).unwrap();
    let names = ["orders", "stock", "bank"];
    lanes(names.into_iter().chain(["decision"]));

    for (number, votes) in (0..).zip(transactions) {
        let tx = TxId { number, ..coordinator.first_tx() };
        let start = now();
        coordinator.begin(tx, [0, 1, 2].into());

        let mut voted = Vec::new();
        let mut outcome = Refused;
        for vote in votes {
            sleep((start + vote.after).saturating_sub(now())).await;
            shot(names[vote.from], if vote.is_yes { Works } else { Failed }, start);
            voted.push((names[vote.from], now()));
            if !vote.is_yes {
                coordinator.abort(tx).expect("the voting is not over");
                continue;
            }

            let action = coordinator.on_yes_vote(tx, vote.from as u64);
            if let Action::LogCommit(_) = action {
                // This is the time that the commit record takes to reach the disk.
                during("decision", Works, sleep(ms(50))).await;
                coordinator.on_commit_logged(tx);
                outcome = Passed;
            }
        }

        shot(if outcome == Passed { "commit" } else { "abort" }, Moment, now());
        sleep(ms(30)).await;
        for (name, since) in voted {
            shot(name, Waits, since);
            shot(name, outcome, now());
        }
        sleep(ms(120)).await;
    }
    draw("two-phase-commit");
}
