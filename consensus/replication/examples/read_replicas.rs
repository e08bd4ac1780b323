//! A client talks only to replicas. One of them forwards its write to the primary, and another one
//! is so far behind that the client reads an old value there. The network is simulated.
//!
//! `cargo run -p replication --example read_replicas`

use std::convert::Infallible;
use std::fmt;
use std::time::Duration;

use replication::{Message, Node, NodeId, Progress};
use simnet::{Input, Link, Outbox, Process, World};

const PRIMARY: u64 = 1;
const NEAR: u64 = 2;
const FAR: u64 = 3;
const MS: Duration = Duration::from_millis(1);
const SEED: u64 = 1;

fn main() {
    let mut world =
        World::new(SEED, 1..=3, |id, (): &()| Machine { node: Node::new(id as NodeId) });
    world.set_links(Link::with_delay(MS..=2 * MS));
    world.set_link(PRIMARY, FAR, Link::with_delay(80 * MS..=90 * MS));
    world.start_all();

    // The primary starts epoch 1 and sets the price to 7, which has time to reach both replicas.
    call(&mut world, PRIMARY, |node| node.promote(1, 1..=3)).expect("the epoch is new");
    call(&mut world, PRIMARY, |node| node.write(7)).expect("the node is the primary");
    world.run_for(1_000 * MS);

    println!("{:>5} ms: the client asks replica {NEAR} to set the price to 8", now_ms(&world));
    call(&mut world, NEAR, |node| node.forward(8)).expect("the replica knows its primary");
    wait_until(&mut world, NEAR, |node| price(node) == 8);
    assert_eq!(read(&world, NEAR), 8);
    let after_write: Progress = node(&world, NEAR).progress();

    assert_eq!(read(&world, FAR), 7);
    println!("That was a stale read. The client now waits until replica {FAR} has its write.");

    wait_until(&mut world, FAR, |node| node.progress() >= after_write);
    assert_eq!(read(&world, FAR), 8);
}

/// Each command in the log is a price, and the latest one counts.
fn price(node: &Node<u32>) -> u32 {
    node.log().last().expect("a price has been written").command
}

/// Prints and returns the price that a replica has now.
fn read(world: &World<Machine>, id: u64) -> u32 {
    let price = price(node(world, id));
    println!("{:>5} ms: replica {id} says that the price is {price}", now_ms(world));
    price
}

fn now_ms(world: &World<Machine>) -> u128 {
    world.now().as_millis()
}

fn node(world: &World<Machine>, id: u64) -> &Node<u32> {
    &world.node(id).expect("the node is running").node
}

/// Runs the simulation until `condition` is true of a node.
fn wait_until(world: &mut World<Machine>, id: u64, condition: impl Fn(&Node<u32>) -> bool) {
    while !condition(node(world, id)) {
        let has_progressed = world.step();
        assert!(has_progressed, "no more messages are in flight");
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

/// Connects a node to the simulator. This network loses nothing, so it needs no heartbeats.
struct Machine {
    node: Node<u32>,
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
        None
    }

    fn handle(&mut self, _now: Duration, input: Input<Packet>, out: &mut Outbox<Self>) {
        if let Input::Message { from, message: Packet(message) } = input {
            self.node.receive(from as NodeId, message);
            self.send_messages(out);
        }
    }
}

/// Wraps a message, because the simulator needs `Display` for its traces.
#[derive(Clone)]
struct Packet(Message<u32>);

impl fmt::Display for Packet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}
