//! Three nodes on a simulated network that loses, delays and duplicates messages and is sometimes
//! partitioned. After a second the primary dies, and a replica is promoted. The tests count the
//! writes that were confirmed to a client and then lost.

use std::convert::Infallible;
use std::fmt;
use std::time::Duration;

use replication::{Message, Node, NodeId};
use simnet::{Chaos, Fault, Input, Outbox, Process, World, seeds};

const MS: Duration = Duration::from_millis(1);
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(20);

const OLD_PRIMARY: u64 = 1;
const WRITES: u32 = 50;
const WRITE_INTERVAL: Duration = Duration::from_millis(20);

// The number of replicas that must acknowledge a write before it is confirmed to the client.
const ASYNCHRONOUS: usize = 0;
const SEMI_SYNCHRONOUS: usize = 1;
const SYNCHRONOUS: usize = 2;

/// Wraps a message, because the simulator needs `Display` for its traces.
#[derive(Clone)]
struct Packet(Message<u32>);

impl fmt::Display for Packet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

/// Connects a node to the simulator.
struct Machine {
    node: Node<u32>,
    next_heartbeat: Duration,
}

impl Machine {
    fn send_messages(&mut self, out: &mut Outbox<Self>) {
        for (to, message) in self.node.take_messages() {
            out.send(to.into(), Packet(message));
        }
    }
}

impl Process for Machine {
    type Message = Packet;
    // A node stores nothing on disk.
    type Write = Infallible;
    type Disk = ();

    fn persist((): &mut (), never: Infallible) {
        match never {}
    }

    fn deadline(&self) -> Option<Duration> {
        Some(self.next_heartbeat)
    }

    fn handle(&mut self, now: Duration, input: Input<Packet>, out: &mut Outbox<Self>) {
        match input {
            Input::Message { from, message: Packet(message) } => {
                self.node.receive(from as NodeId, message);
            }
            Input::Timer => {
                self.node.heartbeat();
                self.next_heartbeat = now + HEARTBEAT_INTERVAL;
            }
            _ => {}
        }
        self.send_messages(out);
    }
}

/// Calls a method on a node and sends the resulting messages.
fn call<T>(world: &mut World<Machine>, id: u64, method: impl FnOnce(&mut Node<u32>) -> T) -> T {
    let result = world.call(id, |machine, _, out| {
        let result = method(&mut machine.node);
        machine.send_messages(out);
        result
    });
    result.expect("the node is running")
}

fn node(world: &World<Machine>, id: u64) -> &Node<u32> {
    &world.node(id).expect("the node is up").node
}

/// Says which replica is promoted.
#[derive(Clone, Copy)]
enum Promote {
    MostUpToDate,
    Lagging,
}

fn start_cluster(seed: u64) -> World<Machine> {
    let boot = |id: u64, (): &()| Machine { node: Node::new(id as NodeId), next_heartbeat: MS };
    let mut world = World::new(seed, 1..=3, boot);
    world.start_all();
    call(&mut world, OLD_PRIMARY, |node| node.promote(1, 1..=3)).unwrap();
    world
}

/// Writes the commands 1 to [`WRITES`], so each command is equal to its position in the log.
fn write_during_faults(world: &mut World<Machine>) {
    let faults =
        vec![Fault::ChangeLinks, Fault::Partition, Fault::CutOneWay, Fault::Heal, Fault::Pause];
    let chaos =
        Chaos { interval: MS..=20 * MS, faults, exempt: vec![OLD_PRIMARY], ..Chaos::default() };

    for command in 1..=WRITES {
        call(world, OLD_PRIMARY, |node| node.write(command)).unwrap();
        let end = world.now() + WRITE_INTERVAL;
        chaos.run(world, end, |_| ());
    }
    assert!(!world.counts().is_fault_free(), "no fault was injected");
}

/// Crashes the primary, promotes a replica, and lets the others catch up. Returns the new primary.
fn fail_over(world: &mut World<Machine>, promote: Promote) -> u64 {
    world.crash(OLD_PRIMARY);
    let mut replicas = [2, 3];
    replicas.sort_by_key(|id| node(world, *id).progress());
    let new_primary = match promote {
        Promote::Lagging => replicas[0],
        Promote::MostUpToDate => replicas[1],
    };

    // This removes all faults and restarts the old primary with an empty log.
    world.end_faults();
    call(world, new_primary, |node| node.promote(2, 1..=3)).unwrap();
    let unused_command = 1_000;
    call(world, new_primary, |node| node.write(unused_command)).unwrap();
    world.run_for(2_000 * MS);
    new_primary
}

/// Returns how many writes had `required_acks` acknowledgements and were lost in the failover.
fn lost_writes(seed: u64, required_acks: usize, promote: Promote) -> usize {
    let mut world = start_cluster(seed);
    write_during_faults(&mut world);

    let is_confirmed =
        |command: &u32| node(&world, OLD_PRIMARY).ack_count(*command as usize) >= required_acks;
    let confirmed: Vec<u32> = (1..=WRITES).filter(is_confirmed).collect();

    let new_primary = fail_over(&mut world, promote);

    let log = node(&world, new_primary).log();
    for id in 1..=3 {
        assert_eq!(node(&world, id).log(), log, "node {id} has not caught up");
    }
    let survived = |command: u32| log.iter().any(|entry| entry.command == command);
    confirmed.into_iter().filter(|command| !survived(*command)).count()
}

#[test]
fn synchronous_writes_survive_a_failover_to_any_replica() {
    seeds(1_000, |seed| {
        let promote = if seed % 2 == 0 { Promote::MostUpToDate } else { Promote::Lagging };
        assert_eq!(lost_writes(seed, SYNCHRONOUS, promote), 0);
    });
}

#[test]
fn semi_synchronous_writes_survive_if_the_most_up_to_date_replica_is_promoted() {
    seeds(1_000, |seed| assert_eq!(lost_writes(seed, SEMI_SYNCHRONOUS, Promote::MostUpToDate), 0));
}

#[test]
fn semi_synchronous_writes_are_lost_if_a_lagging_replica_is_promoted() {
    let loses_a_write = |seed: &u64| lost_writes(*seed, SEMI_SYNCHRONOUS, Promote::Lagging) > 0;
    let lossy_runs = (0..100).filter(loses_a_write).count();
    assert!(lossy_runs > 10, "only {lossy_runs} of 100 runs lost a write");
}

#[test]
fn asynchronous_writes_can_be_lost_in_any_failover() {
    let loses_a_write = |seed: &u64| lost_writes(*seed, ASYNCHRONOUS, Promote::MostUpToDate) > 0;
    let lossy_runs = (0..100).filter(loses_a_write).count();
    assert!(lossy_runs > 10, "only {lossy_runs} of 100 runs lost a write");
}
