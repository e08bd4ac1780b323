//! The limits of any protocol. Five nodes on a simulated network keep two logs: one with Raft, which waits for a
//! majority, and one with asynchronous replication, which does not wait at all.
//!
//! `cargo run -p book --example theorems`

use std::convert::Infallible;
use std::fmt;
use std::time::Duration;

use raft::figure2::Body;
use simnet::{Input, Link, NodeId, Outbox, Process, World};

const MS: Duration = Duration::from_millis(1);
const TEN_MINUTES: Duration = Duration::from_mins(10);

struct Machine {
    agreed: raft::figure2::Node<&'static str>,
    copied: replication::Node<&'static str>,
    next: Duration,
    /// The last election that it took part in, and the last that it won.
    term: u64,
    won: Option<u64>,
}

#[derive(Clone, Debug)]
enum Said {
    Agreed(raft::Message<&'static str>),
    Copied(replication::Message<&'static str>),
}

impl fmt::Display for Said {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl Machine {
    fn send(&mut self, out: &mut Outbox<Self>) {
        for message in self.agreed.take_output().messages {
            self.term = message.term;
            if let Body::AppendEntries { .. } = message.body {
                self.won = Some(self.term);
            }
            out.send(message.to, Said::Agreed(message));
        }
        for (to, message) in self.copied.take_messages() {
            out.send(to.into(), Said::Copied(message));
        }
    }
}

impl Process for Machine {
    type Message = Said;
    type Write = Infallible; // No node crashes here.
    type Disk = ();

    fn persist((): &mut (), never: Infallible) {
        match never {}
    }

    fn deadline(&self) -> Option<Duration> {
        Some(self.next)
    }

    fn handle(&mut self, now: Duration, input: Input<Said>, out: &mut Outbox<Self>) {
        match input {
            Input::Message { message: Said::Agreed(message), .. } => self.agreed.receive(message),
            Input::Message { from, message: Said::Copied(message) } => {
                self.copied.receive(from as u32, message);
            }
            _ => {
                self.next = now + 15 * MS;
                self.agreed.tick();
                self.copied.heartbeat();
            }
        }
        self.send(out);
    }
}

fn world(seed: u64) -> World<Machine> {
    let mut world = World::new(seed, 1..=5, |id, (): &()| Machine {
        agreed: raft::figure2::Node::new(
            id,
            &[1, 2, 3, 4, 5],
            vec![],
            fastrand::Rng::with_seed(id),
        ),
        copied: replication::Node::new(id as u32),
        next: Duration::ZERO,
        term: 0,
        won: None,
    });
    world.start_all();
    world
}

fn leader(world: &World<Machine>) -> Option<NodeId> {
    let (id, last) = world.nodes().max_by_key(|(_, machine)| machine.won)?;
    last.won.map(|_| id)
}

/// Gives a node something to write into its copied log, as the primary with this token.
fn write(world: &mut World<Machine>, primary: NodeId, token: u64, command: &'static str) {
    let written = world.call(primary, |machine, _, out| {
        // This fails harmlessly if the node already is the primary of that epoch.
        let _ = machine.copied.promote(token, 1..=5);
        let written = machine.copied.write(command);
        machine.send(out);
        written
    });
    assert!(matches!(written, Some(Ok(_))), "it is the primary");
}

fn copied(world: &World<Machine>, id: NodeId) -> Vec<&'static str> {
    let node = &world.node(id).expect("it runs").copied;
    node.log().iter().map(|entry| entry.command).collect()
}

fn agreed(world: &World<Machine>, id: NodeId) -> Vec<&'static str> {
    let node = &world.node(id).expect("it runs").agreed;
    node.committed().iter().map(|entry| entry.command).collect()
}

fn eventual_consistency() {
    println!("Eventual consistency: one writer, and a third of all messages are lost");
    let mut world = world(1);
    world.set_links(Link::with_delay(MS..=50 * MS).loss(333));
    for _ in 0..100 {
        write(&mut world, 1, 1, "a write");
        world.run_for(5 * MS);
    }
    let lengths: Vec<_> = world.nodes().map(|(_, machine)| machine.copied.log().len()).collect();
    println!("  after 100 writes the five nodes have {lengths:?}");
    assert!(lengths.iter().any(|len| *len < 100));
    let all = |world: &World<Machine>| {
        world.nodes().all(|(_, machine)| machine.copied.log().len() == 100)
    };
    let took = world.run_until_condition(TEN_MINUTES, all).expect("they become equal");
    println!("  {} ms later all have 100", took.as_millis());
}

fn cap() {
    println!("CAP: the leader and one follower are cut off from the other three nodes");
    let mut world = world(2);
    world.run_for(1_000 * MS);
    let old = leader(&world).expect("a second is enough");
    write(&mut world, old, 1, "before");
    world
        .call(old, |machine, _, _| machine.agreed.propose("before"))
        .expect("it runs")
        .expect("it leads");
    world.run_for(1_000 * MS);

    world.partition(&[old, old % 5 + 1]);
    write(&mut world, old, 1, "minority");
    world
        .call(old, |machine, _, _| machine.agreed.propose("minority"))
        .expect("it runs")
        .expect("it believes so");
    world.run_for(TEN_MINUTES);
    println!("  minority, replication: {:?}", copied(&world, old));
    println!("  minority, Raft: {:?}, after ten minutes", agreed(&world, old));
    assert_eq!((copied(&world, old).len(), agreed(&world, old).len()), (2, 1));

    let new = leader(&world).expect("three are a majority");
    write(&mut world, new, 2, "majority");
    world
        .call(new, |machine, _, _| machine.agreed.propose("majority"))
        .expect("it runs")
        .expect("it leads");
    world.run_for(1_000 * MS);
    println!("  majority: {:?} in both logs", agreed(&world, new));
    assert_eq!(agreed(&world, new), copied(&world, new));
    world.heal();
    world.run_for(1_000 * MS);
    println!("  after the partition: {:?} in both logs", copied(&world, old));
    assert_eq!(copied(&world, old), ["before", "majority"]);
    assert_eq!(agreed(&world, old), ["before", "majority"]);
}

fn flp() {
    println!("FLP: messages take longer than Raft's election timeout");
    let mut world = world(3);
    world.set_links(Link::with_delay(200 * MS..=400 * MS));
    let led = |world: &World<Machine>| leader(world).is_some();
    assert_eq!(world.run_until_condition(TEN_MINUTES, led), None);
    let elections = world.nodes().map(|(_, machine)| machine.term).max().expect("there are five");
    println!("  no leader after ten minutes and {elections} elections");
    world.set_links(Link::default());
    let took = world.run_until_condition(TEN_MINUTES, led).expect("somebody leads");
    println!("  messages take 2 ms: a leader is elected after {} ms", took.as_millis());
}

fn main() {
    eventual_consistency();
    cap();
    flp();
}
