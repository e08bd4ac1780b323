//! Recipes for several machines. A message takes a few milliseconds to arrive.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::spawn;
use tokio::sync::{Mutex, Notify};
use tokio::time::{sleep, timeout};

use super::film::Sign::{
    self, Announces, Answers, Asks, Failed, Follows, Moment, Passed, Refused, Waits, Works,
};
use super::film::{draw, during, lanes, message, now, shot};
use super::ms;

/// Draws each node's role for as long as it lasts.
#[derive(Default)]
struct Roles(BTreeMap<u64, (Option<Sign>, Duration)>);

impl Roles {
    fn set(&mut self, node: u64, sign: Option<Sign>) {
        let (before, since) = *self.0.entry(node).or_insert((sign, now()));
        if before != sign {
            self.0.insert(node, (sign, now()));
            if let Some(before) = before {
                shot(format!("node {node}"), before, since);
            }
        }
    }

    fn end(mut self) {
        for node in self.0.clone().into_keys() {
            self.set(node, None);
        }
    }
}

const ELECTION_ROLES: [(Sign, &str); 3] =
    [(Follows, "running"), (Works, "leader"), (Refused, "crashed")];

/// Records the election after node 5 has crashed, for Bully or the ring, which have the same methods.
///
/// `$sign` returns the arrow for a message, or `None` to leave the message out.
macro_rules! record_election {
    ($algorithm:ident, $sign:expr) => {
        let nodes = Arc::new(Mutex::new(BTreeMap::<u64, $algorithm::Node>::new()));
        let first_message = Arc::new(Notify::new());
        let crash = ms(1000);
        lanes((1..=5).map(|id| format!("node {id}")));

        for from in 1..=5_u64 {
            let network = Arc::clone(&nodes);
            let first_message = Arc::clone(&first_message);
            let send = move |to: u64, packet| {
                let sign = $sign(&packet).filter(|_| now() > crash);
                if sign.is_some() {
                    first_message.notify_one();
                }
                let network = Arc::clone(&network);
                let sent = now();
                spawn(async move {
                    sleep(ms(5 + from.abs_diff(to))).await;
                    if let Some(sign) = sign {
                        message(format!("node {from}"), format!("node {to}"), sign, sent);
                    }
                    if let Some(node) = network.lock().await.get(&to) {
                        node.receive(from, packet);
                    }
                });
            };
            let core = $algorithm::Core::new(from, 1..=5, ms(10), 0);
            let node = $algorithm::Node::start(core, send, |_| sleep(ms(2)));
            nodes.lock().await.insert(from, node);
        }
        sleep(crash.saturating_sub(now())).await;
        nodes.lock().await.remove(&5);
        first_message.notified().await;

        let mut roles = Roles::default();
        shot("node 5", Refused, now());
        for id in 1..=4 {
            roles.set(id, Some(Follows));
        }
        let mut leader = nodes.lock().await[&4].leader();
        let is_node_4 =
            |token: &Option<$algorithm::Token>| token.is_some_and(|token| token.id == 4);
        timeout(ms(1000), leader.wait_for(is_node_4)).await.unwrap().unwrap();
        roles.set(4, Some(Works));
        sleep(ms(15)).await;
        roles.end();
    };
}

#[tokio::test(start_paused = true)]
async fn bully() {
    let sign = |message: &bully::Message| match message {
        bully::Message::Election => Some(Asks),
        bully::Message::Ok => Some(Answers),
        bully::Message::Coordinator { .. } => Some(Announces),
        bully::Message::Stale { .. } => None,
    };
    record_election!(bully, sign);
    let messages = [(Asks, "Election"), (Answers, "Ok"), (Announces, "Coordinator")];
    draw("bully", &[&messages[..], &ELECTION_ROLES].concat());
}

#[tokio::test(start_paused = true)]
async fn ring() {
    let sign = |message: &ring::Message| match message {
        ring::Message::Claim(claim) if claim.token.id == 4 => Some(Announces),
        ring::Message::Claim(claim) if claim.token.id < 4 => Some(Asks),
        _ => None,
    };
    record_election!(ring, sign);
    let messages = [(Asks, "claim with a lower id"), (Announces, "claim with id 4")];
    draw("ring", &[&messages[..], &ELECTION_ROLES].concat());
}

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
    draw("failure-detector", &[(Passed, "heartbeat"), (Failed, "suspected")]);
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
                roles.set(id, None);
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
                roles.set(id, Some(Works));
            } else {
                roles.set(id, Some(Follows));
            }
            if node.committed().iter().any(|entry| entry.command == command) {
                shot("client", Waits, proposed_at);
                shot("client", Passed, now());
                command += 1;
                proposed_at = now() + ms(30);
            }
        }
    }
    roles.end();
    let legend = [
        (Works, "leader"),
        (Follows, "follower or candidate"),
        (Waits, "write pending"),
        (Passed, "committed"),
    ];
    draw("raft", &legend);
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
    draw("replication", &[(Passed, "write added to the node's log")]);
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
    let transactions = [[yes(0, 90), yes(1, 220)], [yes(0, 80), no(1, 190)]];

    let mut coordinator = CoordinatorState::recover(Vec::new(), 1).unwrap();
    let names = ["orders", "stock"];
    lanes(names.into_iter().chain(["coordinator"]));

    for (number, votes) in (0..).zip(transactions) {
        let tx = TxId { number, ..coordinator.first_tx() };
        let start = now();
        coordinator.begin(tx, [0, 1].into());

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
                during("coordinator", Works, sleep(ms(50))).await;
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
    let legend = [
        (Works, "preparing or logging"),
        (Failed, "votes no"),
        (Waits, "in doubt"),
        (Passed, "commits"),
        (Refused, "rolls back"),
    ];
    draw("two-phase-commit", &legend);
}
