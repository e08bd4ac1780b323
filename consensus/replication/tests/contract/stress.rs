//! Three nodes on a simulated network that loses, delays and duplicates messages and is sometimes
//! partitioned. After a second the primary dies, and a replica is promoted. The tests count the
//! writes that were confirmed to a client and then lost.

use std::convert::Infallible;
use std::fmt;
use std::time::Duration;

use replication::{Message, Node, NodeId};
use simnet::{Chaos, Fault, Input, Outbox, Process, World, seeds};

const MS: Duration = Duration::from_millis(1);

/// Wraps a message, because the simulator needs `Display` for its traces.
#[derive(Clone)]
struct Packet(Message<u32>);

impl fmt::Display for Packet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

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
            Input::Message { from, message } => self.node.receive(from as NodeId, message.0),
            Input::Timer => {
                self.node.heartbeat();
                self.next_heartbeat = now + 20 * MS;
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

/// Returns how many writes had `required_acks` acknowledgements and were lost in the failover.
fn lost_writes(seed: u64, required_acks: usize, promote: Promote) -> usize {
    let boot = |id: u64, (): &()| Machine { node: Node::new(id as NodeId), next_heartbeat: MS };
    let mut world = World::new(seed, 1..=3, boot);
    world.start_all();
    call(&mut world, 1, |node| node.promote(1, 1..=3)).unwrap();

    // Each command is equal to its position in the log.
    let faults =
        vec![Fault::ChangeLinks, Fault::Partition, Fault::CutOneWay, Fault::Heal, Fault::Pause];
    let chaos = Chaos { interval: MS..=20 * MS, faults, exempt: vec![1], ..Chaos::default() };
    for command in 1..=50 {
        call(&mut world, 1, |node| node.write(command)).unwrap();
        let end = world.now() + 20 * MS;
        chaos.run(&mut world, end, |_| ());
    }
    assert!(!world.counts().is_fault_free(), "no fault was injected");

    let is_confirmed =
        |command: &u32| node(&world, 1).ack_count(*command as usize) >= required_acks;
    let confirmed: Vec<u32> = (1..=50).filter(is_confirmed).collect();

    world.crash(1);
    let mut replicas = [2, 3];
    replicas.sort_by_key(|id| node(&world, *id).progress());
    let new_primary = match promote {
        Promote::Lagging => replicas[0],
        Promote::MostUpToDate => replicas[1],
    };

    // This removes all faults and restarts node 1 with an empty log.
    world.end_faults();
    call(&mut world, new_primary, |node| node.promote(2, 1..=3)).unwrap();
    call(&mut world, new_primary, |node| node.write(1_000)).unwrap();
    world.run_for(2_000 * MS);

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
        assert_eq!(lost_writes(seed, 2, promote), 0);
    });
}

#[test]
fn semi_synchronous_writes_survive_if_the_most_up_to_date_replica_is_promoted() {
    seeds(1_000, |seed| assert_eq!(lost_writes(seed, 1, Promote::MostUpToDate), 0));
}

#[test]
fn semi_synchronous_writes_are_lost_if_a_lagging_replica_is_promoted() {
    let lossy_runs = (0..100).filter(|seed| lost_writes(*seed, 1, Promote::Lagging) > 0).count();
    assert!(lossy_runs > 10, "only {lossy_runs} of 100 runs lost a write");
}

#[test]
fn asynchronous_writes_can_be_lost_in_any_failover() {
    let lossy_runs =
        (0..100).filter(|seed| lost_writes(*seed, 0, Promote::MostUpToDate) > 0).count();
    assert!(lossy_runs > 10, "only {lossy_runs} of 100 runs lost a write");
}
