//! Runs whole clusters on a simulated network that loses, duplicates and delays messages, with
//! partitions, crashes and slow disks.
//!
//! Each seed gives one reproducible run. Raft's safety properties are checked after every event,
//! and once the faults end, the cluster must commit new entries again.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::time::Duration;

use fastrand::Rng;
use raft::figure2::{Body, Entry, Message, Node, NodeId, StateChange, Term};
use simnet::{Chaos, Fault, Input, Outbox, Process, World, seeds};

/// The heartbeat interval.
const TICK: Duration = Duration::from_millis(15);

/// Drives a node in the simulator, and proposes random commands.
struct Machine {
    node: Node<u64>,
    rng: Rng,
    next_tick: Duration,
    /// The simulator numbers disk writes, and finishes them in order.
    last_started_write: u64,
    last_finished_write: u64,
    held_back: VecDeque<HeldBack>,
    /// The last term in which this node sent `AppendEntries`.
    leader_term: Option<Term>,
}

/// A message that must not be sent until a disk write has finished.
struct HeldBack {
    write: u64,
    message: Message<u64>,
}

/// Gives a value the `Display` that the simulator needs for its traces.
#[derive(Clone)]
struct Traced<T>(T);

impl<T: fmt::Debug> fmt::Display for Traced<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Process for Machine {
    type Message = Traced<Message<u64>>;
    type Write = Traced<StateChange<u64>>;
    type Disk = Vec<StateChange<u64>>;

    fn persist(disk: &mut Self::Disk, Traced(change): Self::Write) {
        disk.push(change);
    }

    fn handle(&mut self, now: Duration, input: Input<Self::Message>, out: &mut Outbox<Self>) {
        match input {
            Input::Start => {}
            Input::Message { message: Traced(message), .. } => self.node.receive(message),
            Input::Saved(write) => self.last_finished_write = write,
            Input::Timer => self.tick(now),
        }
        self.save_output(out);
        self.send_saved_messages(out);
    }

    fn deadline(&self) -> Option<Duration> {
        Some(self.next_tick)
    }
}

impl Machine {
    /// Advances the node's timers, and on one tick in four proposes a command.
    fn tick(&mut self, now: Duration) {
        self.next_tick = now + TICK;
        self.node.tick();

        let has_command = self.rng.u32(..4) == 0;
        if has_command {
            self.node.propose(self.rng.u64(..));
        }
    }

    /// Starts to write the node's changed state, and holds back the messages that depend on it.
    fn save_output(&mut self, out: &mut Outbox<Self>) {
        let output = self.node.take_output();
        if let Some(change) = output.change {
            self.last_started_write = out.save(Traced(change));
        }
        for message in output.messages {
            self.held_back.push_back(HeldBack { write: self.last_started_write, message });
        }
    }

    /// Sends the messages whose write has finished.
    fn send_saved_messages(&mut self, out: &mut Outbox<Self>) {
        let ready = self.held_back.partition_point(|held| held.write <= self.last_finished_write);
        for HeldBack { message, .. } in self.held_back.drain(..ready) {
            if matches!(message.body, Body::AppendEntries { .. }) {
                self.leader_term = Some(message.term);
            }
            out.send(message.to, Traced(message));
        }
    }
}

/// Every leader and committed entry that any node has shown so far.
#[derive(Default)]
struct History {
    leaders: BTreeMap<Term, NodeId>,
    committed: Vec<Entry<u64>>,
}

impl History {
    /// Checks the paper's Election Safety and State Machine Safety properties.
    fn check(&mut self, world: &World<Machine>) {
        for (id, machine) in world.nodes() {
            if let Some(term) = machine.leader_term {
                let leader = *self.leaders.entry(term).or_insert(id);
                assert_eq!(leader, id, "two leaders in term {term}");
            }

            // This runs after every event, so it compares only the last entry that both have.
            let committed = machine.node.committed();
            let common = committed.len().min(self.committed.len());
            let expected = self.committed[..common].last();
            assert_eq!(committed[..common].last(), expected, "entry {common} of node {id}");
            self.committed.extend_from_slice(&committed[common..]);
        }
    }
}

/// Starts a cluster of two to five nodes, depending on the seed.
fn start_cluster(seed: u64) -> World<Machine> {
    let size = 2 + seed % 4;
    let cluster: Vec<_> = (1..=size).collect();
    let mut rng = Rng::with_seed(seed);
    let mut world = World::new(seed, cluster.clone(), move |id, disk: &Vec<_>| Machine {
        node: Node::new(id, &cluster, disk.clone(), rng.fork()),
        rng: rng.fork(),
        next_tick: TICK,
        last_started_write: 0,
        last_finished_write: 0,
        held_back: VecDeque::new(),
        leader_term: None,
    });
    world.start_all();
    world
}

fn choose_faults(seed: u64) -> Chaos {
    let mut chaos = Chaos::default();
    // Listing a fault again makes it more likely. Leaders need quiet periods, so heal often.
    chaos.faults.extend([Fault::Crash, Fault::Heal, Fault::Heal]);

    // Half of the runs of each cluster size have longer pauses between faults.
    if (seed / 4).is_multiple_of(2) {
        chaos.interval = TICK * 4..=TICK * 40;
    }
    chaos
}

#[test]
fn each_term_has_one_leader_and_committed_entries_never_change() {
    seeds(1_000, |seed| {
        let mut world = start_cluster(seed);
        let chaos = choose_faults(seed);
        let mut history = History::default();

        chaos.run(&mut world, Duration::from_secs(10), |world| history.check(world));
        assert!(!world.counts().is_fault_free(), "no fault was injected");

        world.end_faults();
        let committed_before = history.committed.len();
        let recovery = world.run_until_condition(Duration::from_secs(30), |world| {
            history.check(world);
            world.nodes().all(|(_, machine)| machine.node.commit_index() > committed_before)
        });
        assert!(recovery.is_some(), "nothing new was committed after the faults ended");

        for (id, machine) in world.nodes() {
            assert!(history.committed.starts_with(machine.node.committed()), "node {id} diverged");
        }
    });
}
