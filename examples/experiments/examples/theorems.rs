//! Demonstrates three limits of distributed systems: eventual consistency, CAP and FLP.
//!
//! Five nodes on a simulated network keep two logs. One uses Raft, which waits for a majority, and
//! the other uses asynchronous replication, which does not wait at all.
//!
//! `cargo run -p experiments --example theorems`

use std::convert::Infallible;
use std::fmt;
use std::time::Duration;

use raft::figure2::{self, Body};
use simnet::{Input, Link, NodeId, Outbox, Process, World};

const MS: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);
const TEN_MINUTES: Duration = Duration::from_mins(10);

const NODES: [NodeId; 5] = [1, 2, 3, 4, 5];

/// Replication numbers its primaries with epochs, and the log of a later epoch wins.
const FIRST_EPOCH: u64 = 1;
const SECOND_EPOCH: u64 = 2;

type Command = &'static str;

fn main() {
    eventual_consistency();
    cap();
    flp();
}

/// Asynchronous replicas lag behind while writes arrive, and converge once the writes stop.
fn eventual_consistency() {
    println!("Eventual consistency: one writer, and a third of all messages are lost");
    let mut world = start_cluster(1);
    world.set_links(Link::with_delay(MS..=50 * MS).loss(333));
    let primary = NODES[0];
    for _ in 0..100 {
        write_to_primary(&mut world, primary, FIRST_EPOCH, "a write");
        world.run_for(5 * MS);
    }

    let log_lengths = |world: &World<Machine>| NODES.map(|id| replicated_log(world, id).len());
    println!("  after 100 writes the five nodes have {:?}", log_lengths(&world));
    assert_ne!(log_lengths(&world), [100; 5]);

    let elapsed = world.run_until_condition(TEN_MINUTES, |world| log_lengths(world) == [100; 5]);
    println!("  {} ms later all have 100", elapsed.expect("the logs converge").as_millis());
}

/// The CAP theorem: during a partition, a log is either available or consistent.
///
/// Replication accepts a write in the minority and later loses it. Raft never commits that write.
fn cap() {
    println!("CAP: the leader and one follower are cut off from the other three nodes");
    let mut world = start_cluster(2);
    world.run_for(SECOND);
    let old_leader = latest_leader(&world).expect("a second is enough for an election");
    write_to_both_logs(&mut world, old_leader, FIRST_EPOCH, "before");
    world.run_for(SECOND);

    let follower = old_leader % 5 + 1; // The next node will do.
    world.partition(&[old_leader, follower]);
    write_to_both_logs(&mut world, old_leader, FIRST_EPOCH, "minority");
    world.run_for(TEN_MINUTES);
    println!("  minority, replication: {:?}", replicated_log(&world, old_leader));
    println!("  minority, Raft: {:?}, after ten minutes", raft_log(&world, old_leader));
    assert_eq!(replicated_log(&world, old_leader), ["before", "minority"]);
    assert_eq!(raft_log(&world, old_leader), ["before"]);

    let new_leader = latest_leader(&world).expect("three nodes are a majority");
    write_to_both_logs(&mut world, new_leader, SECOND_EPOCH, "majority");
    world.run_for(SECOND);
    println!("  majority: {:?} in both logs", raft_log(&world, new_leader));
    assert_eq!(raft_log(&world, new_leader), replicated_log(&world, new_leader));

    world.heal();
    world.run_for(SECOND);
    println!("  after the partition: {:?} in both logs", replicated_log(&world, old_leader));
    assert_eq!(replicated_log(&world, old_leader), ["before", "majority"]);
    assert_eq!(raft_log(&world, old_leader), ["before", "majority"]);
}

/// The result of Fischer, Lynch and Paterson: with unbounded delays, consensus may never finish.
fn flp() {
    println!("FLP: messages take longer than Raft's election timeout");
    let mut world = start_cluster(3);
    let has_leader = |world: &World<Machine>| latest_leader(world).is_some();

    world.set_links(Link::with_delay(200 * MS..=400 * MS));
    let elapsed = world.run_until_condition(TEN_MINUTES, has_leader);
    assert_eq!(elapsed, None);
    let elections =
        world.nodes().map(|(_, machine)| machine.term).max().expect("nodes are running");
    println!("  no leader after ten minutes and {elections} elections");

    world.set_links(Link::default());
    let elapsed = world.run_until_condition(TEN_MINUTES, has_leader).expect("a node is elected");
    println!("  messages take 2 ms: a leader is elected after {} ms", elapsed.as_millis());
}

fn start_cluster(seed: u64) -> World<Machine> {
    let mut world = World::new(seed, NODES, |id, (): &()| Machine {
        raft: figure2::Node::new(id, &NODES, Vec::new(), fastrand::Rng::with_seed(id)),
        replica: replication::Node::new(id as u32),
        next_tick: Duration::ZERO,
        term: 0,
        last_term_as_leader: None,
    });
    world.start_all();
    world
}

/// Returns the node that has won the most recent Raft election.
fn latest_leader(world: &World<Machine>) -> Option<NodeId> {
    let (id, machine) = world.nodes().max_by_key(|(_, machine)| machine.last_term_as_leader)?;
    machine.last_term_as_leader.is_some().then_some(id)
}

/// Makes a node the primary of an epoch, and appends a command to its replicated log.
fn write_to_primary(world: &mut World<Machine>, primary: NodeId, epoch: u64, command: Command) {
    let result = world.call(primary, |machine, _, outbox| {
        // This fails harmlessly if the node already is the primary of that epoch.
        let _ = machine.replica.promote(epoch, 1..=5);
        let result = machine.replica.write(command);
        machine.send_messages(outbox);
        result
    });
    assert!(matches!(result, Some(Ok(_))), "the primary accepts writes");
}

/// Writes to a node that considers itself Raft's leader, and makes it the primary too.
fn write_to_both_logs(world: &mut World<Machine>, leader: NodeId, epoch: u64, command: Command) {
    write_to_primary(world, leader, epoch, command);
    let result = world.call(leader, |machine, _, _| machine.raft.propose(command));
    result.expect("the node is running").expect("a leader accepts proposals");
}

fn replicated_log(world: &World<Machine>, id: NodeId) -> Vec<Command> {
    let machine = world.node(id).expect("the node is running");
    machine.replica.log().iter().map(|entry| entry.command).collect()
}

/// Returns the commands that a node knows to be committed.
fn raft_log(world: &World<Machine>, id: NodeId) -> Vec<Command> {
    let machine = world.node(id).expect("the node is running");
    machine.raft.committed().iter().map(|entry| entry.command).collect()
}

/// One node, which runs both protocols.
struct Machine {
    raft: figure2::Node<Command>,
    replica: replication::Node<Command>,
    next_tick: Duration,
    /// The term of the last Raft message that it sent.
    term: u64,
    last_term_as_leader: Option<u64>,
}

#[derive(Clone, Debug)]
enum Message {
    Raft(raft::Message<Command>),
    Replication(replication::Message<Command>),
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl Machine {
    fn send_messages(&mut self, outbox: &mut Outbox<Self>) {
        for message in self.raft.take_output().messages {
            self.term = message.term;
            if let Body::AppendEntries { .. } = message.body {
                self.last_term_as_leader = Some(self.term);
            }
            outbox.send(message.to, Message::Raft(message));
        }
        for (to, message) in self.replica.take_messages() {
            outbox.send(to.into(), Message::Replication(message));
        }
    }
}

impl Process for Machine {
    type Message = Message;
    type Write = Infallible; // No node crashes here, so none needs a disk.
    type Disk = ();

    fn persist((): &mut (), never: Infallible) {
        match never {}
    }

    fn deadline(&self) -> Option<Duration> {
        Some(self.next_tick)
    }

    fn handle(&mut self, now: Duration, input: Input<Message>, outbox: &mut Outbox<Self>) {
        match input {
            Input::Message { message: Message::Raft(message), .. } => self.raft.receive(message),
            Input::Message { from, message: Message::Replication(message) } => {
                self.replica.receive(from as u32, message);
            }
            _ => {
                self.next_tick = now + 15 * MS;
                self.raft.tick();
                self.replica.heartbeat();
            }
        }
        self.send_messages(outbox);
    }
}
