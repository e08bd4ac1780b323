//! The pictures of the recipes for several machines.
//!
//! Each test runs a small scenario on a paused clock, and records its events in named lanes. `draw`
//! then turns them into a timeline, and fails if that differs from the stored SVG file. Times are in
//! milliseconds, and are chosen only to make the picture clear. The tests also play the network,
//! in which a message takes some milliseconds to arrive.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::spawn;
use tokio::sync::{Mutex, Notify};
use tokio::time::{sleep, timeout};

use super::ms;
use super::timeline::Shape::{
    self, Bar, BlueArrow, Cross, Dot, DottedLine, GrayArrow, Moment, OrangeArrow, RedBar, ThinLine,
};
use super::timeline::{add_lanes, draw, now, record, record_message, record_while};

/// Draws each node's role for as long as it lasts.
#[derive(Default)]
struct Roles(BTreeMap<u64, CurrentRole>);

struct CurrentRole {
    /// `None` while the node is stopped.
    shape: Option<Shape>,
    since: Duration,
}

impl Roles {
    fn set(&mut self, node: u64, shape: Option<Shape>) {
        let role = self.0.entry(node).or_insert(CurrentRole { shape, since: now() });
        if role.shape == shape {
            return;
        }
        if let Some(previous) = role.shape {
            record(format!("node {node}"), previous, role.since);
        }
        *role = CurrentRole { shape, since: now() };
    }

    /// Draws the roles that last to the end of the run.
    fn end(self) {
        for (node, role) in self.0 {
            if let Some(shape) = role.shape {
                record(format!("node {node}"), shape, role.since);
            }
        }
    }
}

const ELECTION_ROLES: [(Shape, &str); 3] =
    [(ThinLine, "running"), (Bar, "leader"), (Cross, "crashed")];

/// Records the election after node 5 has crashed, for Bully or the ring, which have the same methods.
///
/// `$shape` returns the arrow for a message's body, or `None` to leave the message out.
macro_rules! record_election {
    ($algorithm:ident, $heartbeat_interval:expr, $election_timeout:expr, $shape:expr) => {
        let nodes = Arc::new(Mutex::new(BTreeMap::<u64, $algorithm::Node>::new()));
        let first_message = Arc::new(Notify::new());
        let crash = ms(1000);
        add_lanes((1..=5).map(|id| format!("node {id}")));

        // Start the nodes. Only the messages that they send after the crash are drawn.
        for from in 1..=5_u64 {
            let network = Arc::clone(&nodes);
            let first_message = Arc::clone(&first_message);
            let send = move |message: $algorithm::Message| {
                let to = message.to;
                let shape = $shape(&message.body).filter(|_| now() > crash);
                if shape.is_some() {
                    first_message.notify_one();
                }
                let network = Arc::clone(&network);
                let sent = now();
                spawn(async move {
                    sleep(ms(5 + from.abs_diff(to))).await;
                    if let Some(shape) = shape {
                        record_message(format!("node {from}"), format!("node {to}"), shape, sent);
                    }
                    if let Some(node) = network.lock().await.get(&to) {
                        node.receive(message);
                    }
                });
            };
            let config = $algorithm::Config {
                id: from,
                cluster: vec![1, 2, 3, 4, 5],
                heartbeat_interval: $heartbeat_interval,
                election_timeout: $election_timeout,
            };
            let node = $algorithm::Node::start(config, 0, |_| sleep(ms(2)), send);
            nodes.lock().await.insert(from, node);
        }

        // Crash the leader. The picture begins when another node has noticed that.
        sleep(crash.saturating_sub(now())).await;
        nodes.lock().await.remove(&5);
        first_message.notified().await;

        let mut roles = Roles::default();
        record("node 5", Cross, now());
        for id in 1..=4 {
            roles.set(id, Some(ThinLine));
        }
        let mut leader = nodes.lock().await[&4].leader();
        let is_node_4 =
            |token: &Option<$algorithm::Token>| token.is_some_and(|token| token.id == 4);
        timeout(ms(1000), leader.wait_for(is_node_4)).await.unwrap().unwrap();
        roles.set(4, Some(Bar));
        sleep(ms(15)).await;
        roles.end();
    };
}

/// The leader crashes. Each node challenges the higher ones, and the highest that is left wins.
#[tokio::test(start_paused = true)]
async fn bully() {
    let shape = |body: &bully::Body| match body {
        bully::Body::Election => Some(GrayArrow),
        bully::Body::Ok => Some(OrangeArrow),
        bully::Body::Coordinator { .. } => Some(BlueArrow),
        bully::Body::Stale { .. } => None,
    };
    record_election!(bully, ms(20), ms(50), shape);
    let messages = [(GrayArrow, "Election"), (OrangeArrow, "Ok"), (BlueArrow, "Coordinator")];
    draw("bully", &[&messages[..], &ELECTION_ROLES].concat());
}

/// The leader crashes. Claims travel around the ring, and only the highest one completes the circle.
#[tokio::test(start_paused = true)]
async fn ring() {
    let shape = |body: &ring::Body| match body {
        ring::Body::Claim(claim) if claim.token.id == 4 => Some(BlueArrow),
        ring::Body::Claim(claim) if claim.token.id < 4 => Some(GrayArrow),
        _ => None,
    };
    record_election!(ring, ms(150), ms(450), shape);
    let messages = [(GrayArrow, "claim with a lower id"), (BlueArrow, "claim with id 4")];
    draw("ring", &[&messages[..], &ELECTION_ROLES].concat());
}

/// A long outage makes the detector suspect a node, but one missed heartbeat does not.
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
                record(node, RedBar, suspected_since[node]);
            }
            record(node, Dot, now());
        }

        for node in detector.check(now()) {
            suspected_since.insert(node, now());
        }
        sleep(ms(20)).await;
    }
    draw("failure-detector", &[(Dot, "heartbeat"), (RedBar, "suspected")]);
}

/// A client keeps writing while the leader stops, another is elected, and the old one returns.
#[tokio::test(start_paused = true)]
async fn raft() {
    use raft::figure2::{Message, Node, Role};

    const CLUSTER: [u64; 5] = [1, 2, 3, 4, 5];
    const CRASH: u32 = 55;
    const RESTART: u32 = 95;

    let start = |id, saved| Node::new(id, &CLUSTER, saved, fastrand::Rng::with_seed(id));
    let mut nodes = BTreeMap::from(CLUSTER.map(|id| (id, start(id, Vec::new()))));
    let mut disks = BTreeMap::from(CLUSTER.map(|id| (id, Vec::new())));
    let mut in_flight: Vec<Message<u64>> = Vec::new();
    let mut roles = Roles::default();
    let mut leader = 0;
    let mut command = 0;
    let mut proposed_at = now();

    add_lanes(["client", "node 1", "node 2", "node 3", "node 4", "node 5"]);
    for step in 0..130 {
        sleep(ms(10)).await;
        if step == CRASH {
            nodes.remove(&leader);
            record("the leader stops", Moment, now());
        } else if step == RESTART {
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
                roles.set(id, Some(Bar));
            } else {
                roles.set(id, Some(ThinLine));
            }

            // Once its command is committed, the client pauses and then proposes the next one.
            let is_committed = node.committed().iter().any(|entry| entry.command == command);
            if is_committed {
                record("client", DottedLine, proposed_at);
                record("client", Dot, now());
                command += 1;
                proposed_at = now() + ms(30);
            }
        }
    }
    roles.end();
    let legend = [
        (Bar, "leader"),
        (ThinLine, "follower or candidate"),
        (DottedLine, "write pending"),
        (Dot, "committed"),
    ];
    draw("raft", &legend);
}

/// The primary fails and node 2 takes over. Node 3 is far away, so it gets every write late.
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
    add_lanes(["node 1", "node 2", "node 3"]);

    for tick in 0..130 {
        sleep(ms(10)).await;
        if tick == CRASH {
            record("node 1 fails", Moment, now());
        } else if tick == FAILOVER {
            nodes[1].promote(2, [1, 2, 3]).unwrap();
        }

        // The writes end early, so that the last one still reaches every node.
        let is_write_due = tick % 7 == 0 && tick < 120;
        let has_primary = !(CRASH..FAILOVER).contains(&tick);
        if is_write_due && has_primary {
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
                record(format!("node {from}"), Dot, now());
            }
            entries_drawn[index] = node.log().len();
        }

        for packet in network.extract_if(.., |packet| packet.arrival <= tick) {
            nodes[packet.to as usize - 1].receive(packet.from, packet.message);
        }
    }
    draw("replication", &[(Dot, "write added to the node's log")]);
}

/// Two transactions: both participants vote yes on the first, and one votes no on the second.
#[tokio::test(start_paused = true)]
async fn two_phase_commit() {
    use two_phase_commit::log::MemoryLog;
    use two_phase_commit::{
        BoxError, Coordinator, Operation, Outcome, Participant, PrepareError, TxId,
    };

    /// A participant that notes what it is asked. The coordinator blocks, so it is drawn afterwards.
    struct Store {
        id: u64,
        calls: Arc<tokio::sync::Mutex<Vec<(u64, Call)>>>,
    }
    enum Call {
        Prepare { is_yes: bool },
        Decide(Outcome),
    }
    impl Store {
        fn vote(&self, is_yes: bool) -> Operation<'_> {
            Operation::new(self, move |_| {
                self.calls.try_lock().unwrap().push((self.id, Call::Prepare { is_yes }));
                if is_yes { Ok(()) } else { Err(PrepareError::VotedNo("sold out".into())) }
            })
        }
    }
    impl Participant for Store {
        fn id(&self) -> u64 {
            self.id
        }
        fn decide(&self, _: TxId, outcome: Outcome) -> Result<(), BoxError> {
            self.calls.try_lock().unwrap().push((self.id, Call::Decide(outcome)));
            Ok(())
        }
        fn in_doubt(&self) -> Result<Vec<TxId>, BoxError> {
            Ok(Vec::new())
        }
    }

    let names = ["flight", "hotel"];
    add_lanes(names.into_iter().chain(["coordinator"]));
    let calls = Arc::default();
    let [flight, hotel] = [0, 1].map(|id| Arc::new(Store { id, calls: Arc::clone(&calls) }));
    let coordinator =
        Coordinator::open(MemoryLog::default(), vec![flight.clone(), hotel.clone()]).unwrap();

    for has_room in [true, false] {
        let result = coordinator.commit([hotel.vote(has_room), flight.vote(true)]);
        let calls = std::mem::take(&mut *calls.try_lock().unwrap());

        let mut voted_at = [now(); 2];
        for (index, (id, call)) in calls.into_iter().enumerate() {
            let name = names[id as usize];
            if index == names.len() {
                if result.is_ok() {
                    // This is the time that the commit record takes to reach the disk.
                    record_while("coordinator", Bar, sleep(ms(50))).await;
                }
                record(if result.is_ok() { "commit" } else { "abort" }, Moment, now());
            }
            match call {
                Call::Prepare { is_yes } => {
                    record_while(name, if is_yes { Bar } else { RedBar }, sleep(ms(100))).await;
                    voted_at[id as usize] = now();
                }
                Call::Decide(outcome) => {
                    sleep(ms(30)).await;
                    record(name, DottedLine, voted_at[id as usize]);
                    record(name, if outcome == Outcome::Committed { Dot } else { Cross }, now());
                }
            }
        }
        sleep(ms(120)).await;
    }
    let legend = [
        (Bar, "preparing or logging"),
        (RedBar, "votes no"),
        (DottedLine, "in doubt"),
        (Dot, "commits"),
        (Cross, "rolls back"),
    ];
    draw("two-phase-commit", &legend);
}
