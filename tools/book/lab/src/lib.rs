//! The simulator behind the page "Break Raft yourself": five nodes that run `figure2.rs`.
//!
//! A run is determined by a seed and by the reader's actions. Every request replays its run from
//! the start, so the simulator keeps no state, and a link can hold a whole run.
//!
//! The book's server calls this crate, and the published book runs it as WebAssembly. A link must
//! mean the same run in both, so draw no random `usize`: its width differs between them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use raft::figure2::{Body, Message, Node, NodeId, Role, StateChange};

use self::recording::{Entry, NodeState, Packet, Recording};

mod recording;
#[cfg(target_family = "wasm")]
mod wasm;

const NODES: [NodeId; 5] = [1, 2, 3, 4, 5];
/// All times are in milliseconds. With this tick, an election timeout is between 200 and 400.
const TICK: u32 = 20;
const NETWORK_DELAY: Range<u32> = 15..35;
/// These limit what one request can cost.
const MAX_DURATION: u32 = 10_000;
const MAX_ACTIONS: usize = 300;
/// The page shows commands as the letters A to Z.
const MAX_COMMAND: u32 = 26;
const EMPTY_DISK: StateChange<u32> =
    StateChange { current_term: 0, voted_for: None, kept_entries: 0, new_entries: Vec::new() };

/// The prepared examples on the page: the id of a heading, and a run in the format of [`play`].
pub const SCENES: [(&str, &str); 5] = [
    ("an-election", "9/800/"),
    (
        "the-leader-crashes",
        "17/1400/320.propose.1.1,420.cut.1.4,420.cut.1.5,430.propose.1.2,520.stop.1,\
         525.heal.1.4,525.heal.1.5,950.propose.3.3,1150.start.1",
    ),
    (
        "a-network-partition",
        "5/1300/320.propose.1.1,420.cut.1.3,420.cut.1.4,420.cut.1.5,420.cut.2.3,420.cut.2.4,\
         420.cut.2.5,460.propose.1.2,820.propose.3.3,1000.heal.1.3,1000.heal.1.4,1000.heal.1.5,\
         1000.heal.2.3,1000.heal.2.4,1000.heal.2.5",
    ),
    (
        "a-lost-disk",
        "5/1350/320.propose.1.1,420.cut.1.4,420.cut.1.5,430.propose.1.2,540.erase.3,540.stop.1,\
         540.stop.2,545.heal.1.4,545.heal.1.5,600.start.3,900.propose.5.3,1080.start.1,1080.start.2",
    ),
    // The timeouts make the same nodes lead as in the paper's figure.
    (
        "figure-8",
        "4/1450/20.timeout.3,110.propose.3.1,220.timeout.1,300.cut.1.3,300.cut.1.4,300.cut.1.5,\
         310.propose.1.2,380.stop.1,385.heal.1.3,385.heal.1.4,385.heal.1.5,400.timeout.5,\
         470.cut.5.1,470.cut.5.2,470.cut.5.3,470.cut.5.4,480.propose.5.3,540.stop.5,545.heal.5.1,\
         545.heal.5.2,545.heal.5.3,545.heal.5.4,560.start.1,580.timeout.1,650.timeout.1,\
         705.cut.1.4,880.stop.1,885.heal.1.4,890.start.5,900.timeout.5,970.timeout.5,\
         1120.propose.5.4,1280.start.1",
    ),
];

/// Plays a run of the form `SEED/DURATION/ACTIONS`, such as `7/900/420.cut.1.3,500.stop.2`.
///
/// Returns its recording as JSON, or `None` if the run is malformed or too long.
pub fn play(run: &str) -> Option<Vec<u8>> {
    let recording = record(run)?;
    Some(serde_json::to_vec(&recording).expect("a recording is plain data"))
}

fn record(run: &str) -> Option<Recording> {
    let mut parts = run.split('/');
    let seed = parts.next()?.parse().ok()?;
    let duration = parts.next()?.parse().ok()?;
    let actions = parts.next()?.split(',').filter(|action| !action.is_empty());
    let actions = actions.map(Action::parse).collect::<Option<Vec<_>>>()?;
    if duration > MAX_DURATION || actions.len() > MAX_ACTIONS {
        return None;
    }

    let mut cluster = Cluster::new(seed);
    for now in 0..duration {
        cluster.now = now;
        for action in actions.iter().filter(|action| action.time == now) {
            cluster.apply(action.node, action.kind);
        }
        cluster.deliver_messages();
        cluster.tick();
    }
    Some(Recording { run: run.to_owned(), ..cluster.recording })
}

/// Something that the reader does to a node.
struct Action {
    time: u32,
    node: NodeId,
    kind: ActionKind,
}

#[derive(Clone, Copy)]
enum ActionKind {
    Stop,
    Start,
    /// Stops the node and erases its disk.
    Erase,
    /// Makes its election timeout expire now.
    Timeout,
    /// Cuts its link to another node.
    Cut(NodeId),
    Heal(NodeId),
    /// Sends it a client's command.
    Propose(u32),
}

impl Action {
    /// Parses `TIME.KIND.NODE`, which may be followed by a peer or a command.
    fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split('.');
        let time = parts.next()?.parse().ok()?;
        let kind = parts.next()?;
        let node = parts.next()?.parse().ok().filter(|node| NODES.contains(node))?;
        let argument = parts.next().unwrap_or_default();
        let peer = argument.parse().ok().filter(|peer| NODES.contains(peer) && *peer != node);
        let command = argument.parse().ok().filter(|command| *command <= MAX_COMMAND);
        let kind = match kind {
            "stop" => ActionKind::Stop,
            "start" => ActionKind::Start,
            "erase" => ActionKind::Erase,
            "timeout" => ActionKind::Timeout,
            "cut" => ActionKind::Cut(peer?),
            "heal" => ActionKind::Heal(peer?),
            "propose" => ActionKind::Propose(command?),
            _ => return None,
        };
        Some(Self { time, node, kind })
    }
}

/// A node together with its disk, which survives when the node is stopped.
struct Machine {
    /// This is `None` while the node is stopped.
    node: Option<Node<u32>>,
    disk: StateChange<u32>,
}

impl Machine {
    fn save(&mut self, change: StateChange<u32>) {
        self.disk.current_term = change.current_term;
        self.disk.voted_for = change.voted_for;
        self.disk.new_entries.truncate(change.kept_entries);
        self.disk.new_entries.extend(change.new_entries);
    }

    fn state(&self) -> NodeState {
        let node = self.node.as_ref();
        let (role, votes) = match node.map(Node::role) {
            None => ("stopped", 0),
            Some(Role::Follower { .. }) => ("follower", 0),
            Some(Role::Candidate { votes }) => ("candidate", votes.len()),
            Some(Role::Leader { .. }) => ("leader", 0),
        };
        let log = self.disk.new_entries.iter();
        NodeState {
            role,
            votes,
            leader: node.and_then(Node::leader),
            committed: node.map_or(0, Node::commit_index),
            term: self.disk.current_term,
            voted_for: self.disk.voted_for,
            log: log.map(|entry| Entry { term: entry.term, command: entry.command }).collect(),
        }
    }
}

/// Returns the same value for both directions of a link.
fn link(one: NodeId, other: NodeId) -> [NodeId; 2] {
    [one.min(other), one.max(other)]
}

/// When a message arrives. Messages with the same time arrive in the order in which they were sent.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Arrival {
    time: u32,
    /// The message's index among the recording's packets.
    packet: usize,
}

/// The simulated machines and the network between them.
#[derive(Default)]
struct Cluster {
    now: u32,
    rng: fastrand::Rng,
    machines: BTreeMap<NodeId, Machine>,
    cut_links: BTreeSet<[NodeId; 2]>,
    in_flight: BTreeMap<Arrival, Message<u32>>,
    recording: Recording,
}

impl Cluster {
    fn new(seed: u64) -> Self {
        let mut cluster = Self { rng: fastrand::Rng::with_seed(seed), ..Self::default() };
        for id in NODES {
            cluster.machines.insert(id, Machine { node: None, disk: EMPTY_DISK });
            cluster.apply(id, ActionKind::Start);
        }
        cluster
    }

    fn machine(&mut self, id: NodeId) -> &mut Machine {
        self.machines.get_mut(&id).expect("each node has a machine")
    }

    fn apply(&mut self, id: NodeId, action: ActionKind) {
        let rng = self.rng.fork();
        let machine = self.machine(id);
        match (action, &mut machine.node) {
            (ActionKind::Stop, _) => machine.node = None,
            (ActionKind::Erase, _) => *machine = Machine { node: None, disk: EMPTY_DISK },
            (ActionKind::Start, None) => {
                machine.node = Some(Node::new(id, &NODES, vec![machine.disk.clone()], rng));
            }
            (ActionKind::Timeout, Some(node)) => {
                for _ in 0..node.ticks_until_election().unwrap_or(0) {
                    node.tick();
                }
            }
            (ActionKind::Propose(command), Some(node)) => {
                node.propose(command); // Only a leader accepts it.
            }
            (ActionKind::Cut(peer), _) => self.cut(link(id, peer)),
            (ActionKind::Heal(peer), _) => {
                self.cut_links.remove(&link(id, peer));
            }
            // A running node cannot start, and a stopped one does nothing.
            (ActionKind::Start | ActionKind::Timeout | ActionKind::Propose(_), _) => {}
        }
        self.handle_output(id);
    }

    /// Cuts a link, and loses the messages that are on it.
    fn cut(&mut self, cut: [NodeId; 2]) {
        self.cut_links.insert(cut);
        let lost =
            self.in_flight.extract_if(.., |_, message| link(message.from, message.to) == cut);
        for (arrival, _) in lost {
            self.recording.packets[arrival.packet].lost_at = Some(self.now);
        }
    }

    fn deliver_messages(&mut self) {
        while let Some(first) = self.in_flight.first_entry()
            && first.key().time <= self.now
        {
            let (arrival, message) = first.remove_entry();
            self.deliver(message, arrival.packet);
        }
    }

    /// Hands a message to its receiver, unless that is stopped. `packet` is its index in the recording.
    fn deliver(&mut self, message: Message<u32>, packet: usize) {
        let Message { from, to, term, .. } = message;
        let is_vote_request = matches!(message.body, Body::RequestVote { .. });
        let Some(node) = &mut self.machine(to).node else { return };
        node.receive(message);
        self.handle_output(to);

        // Record why a vote was refused. The node sends no reply in that case, so the reason is
        // deduced from the vote on its disk.
        let disk = &self.machines[&to].disk;
        if is_vote_request && disk.current_term == term {
            self.recording.packets[packet].refusal = match disk.voted_for {
                None => Some("newer log"),
                Some(candidate) if candidate != from => Some("already voted"),
                Some(_) => None,
            };
        }
    }

    fn tick(&mut self) {
        for id in NODES {
            if self.time_since_tick(id) == 0
                && let Some(node) = &mut self.machine(id).node
            {
                node.tick();
                self.handle_output(id);
            }
        }
    }

    /// Returns the time since a node's last tick. The ticks are staggered, so no two coincide.
    fn time_since_tick(&self, id: NodeId) -> u32 {
        let gap_between_nodes = TICK / NODES.len() as u32;
        (self.now + gap_between_nodes * id as u32) % TICK
    }

    /// Saves a node's changes to its disk, sends its messages, and records its state.
    fn handle_output(&mut self, id: NodeId) {
        let machine = self.machine(id);
        if let Some(output) = machine.node.as_mut().map(Node::take_output) {
            if let Some(change) = output.change {
                machine.save(change);
            }
            for message in output.messages {
                self.send(message);
            }
        }
        self.record_state(id);
    }

    /// Records a node's state, and when its election timeout will expire.
    fn record_state(&mut self, id: NodeId) {
        let machine = &self.machines[&id];
        let ticks_left = machine.node.as_ref().and_then(Node::ticks_until_election);
        let expires = ticks_left.map(|ticks| self.now + TICK * ticks - self.time_since_tick(id));
        self.recording.states.entry(id).or_default().set(self.now, machine.state());
        self.recording.timers.entry(id).or_default().set(self.now, expires);
    }

    /// Puts a message on the network and records it. On a cut link, it is lost halfway.
    fn send(&mut self, message: Message<u32>) {
        let sent = self.now;
        let arrival = sent + self.rng.u32(NETWORK_DELAY);
        let (kind, command) = match &message.body {
            Body::RequestVote { .. } => ("vote request", None),
            Body::VoteGranted => ("vote", None),
            Body::AppendEntries { entries, .. } => {
                ("append", entries.last().map(|entry| entry.command))
            }
            Body::AppendAccepted { .. } | Body::Rejected { .. } => ("reply", None),
        };
        let Message { from, to, term, .. } = message;
        let mut lost_at = None;
        if self.cut_links.contains(&link(from, to)) {
            lost_at = Some(u32::midpoint(sent, arrival));
        } else {
            let packet = self.recording.packets.len();
            self.in_flight.insert(Arrival { time: arrival, packet }, message);
        }
        let packet =
            Packet { sent, arrival, from, to, term, kind, command, lost_at, refusal: None };
        self.recording.packets.push(packet);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The columns are a time, the leader with the lowest id, how many entries node 1 knows to be
    /// committed, and the five logs.
    #[test]
    fn scenes_show_what_the_page_says() {
        for (scene, time, leader, committed, logs) in [
            ("an-election", 350, None, 0, ["", "", "", "", ""]),
            ("an-election", 700, Some(2), 0, ["", "", "", "", ""]),
            ("the-leader-crashes", 519, Some(1), 2, ["AB", "AB", "AB", "A", "A"]),
            ("the-leader-crashes", 1399, Some(3), 3, ["ABC"; 5]),
            ("a-network-partition", 999, Some(1), 1, ["AB", "AB", "AC", "AC", "AC"]),
            ("a-network-partition", 1299, Some(3), 2, ["AC"; 5]),
            ("a-lost-disk", 539, Some(1), 2, ["AB", "AB", "AB", "A", "A"]),
            ("a-lost-disk", 1349, Some(5), 2, ["AC"; 5]),
            ("figure-8", 879, Some(1), 0, ["AB", "AB", "AB", "A", "AC"]),
            ("figure-8", 1449, Some(5), 3, ["ACD"; 5]),
        ] {
            let recording = record(BTreeMap::from(SCENES)[scene]).unwrap();
            let state = |id| recording.states[&id].at(time);
            let letter = |entry: &Entry| char::from(b'A' - 1 + entry.command as u8);
            let log = |id| state(id).log.iter().map(letter).collect::<String>();

            let first_leader = NODES.into_iter().find(|id| state(*id).role == "leader");
            assert_eq!(first_leader, leader, "{scene} at {time}");
            assert_eq!(state(1).committed, committed, "{scene} at {time}");
            assert_eq!(NODES.map(log), logs, "{scene} at {time}");
        }
    }

    #[test]
    fn a_run_is_refused_if_it_is_too_long_or_malformed() {
        let many = "1/9/".to_owned() + &"1.stop.1,".repeat(MAX_ACTIONS + 1);
        for run in
            ["", "1/10001/", "x/9/", "1/9/5.stop.6", "1/9/5.cut.1.1", "1/9/5.propose.1.27", &many]
        {
            assert!(play(run).is_none(), "{run}");
        }
    }

    /// Erasing disks breaks Raft's assumptions, but it must not make a node panic.
    #[test]
    fn any_sequence_of_actions_can_be_played() {
        // Some kinds occur twice, so that the cluster keeps running and has commands to lose.
        let kinds = "stop start start erase timeout cut heal heal propose propose";
        let kinds: Vec<_> = kinds.split(' ').collect();
        let mut rng = fastrand::Rng::with_seed(1);
        for seed in 0..20 {
            let mut run = format!("{seed}/2000/");
            for _ in 0..100 {
                let kind = kinds[rng.usize(..kinds.len())];
                let node = rng.u64(1..=5);
                let time = rng.u32(..2000);
                let next_node = node % 5 + 1; // This is valid both as a peer and as a command.
                run += &format!("{time}.{kind}.{node}.{next_node},");
            }
            assert!(play(&run).is_some(), "{run}");
        }
    }
}
