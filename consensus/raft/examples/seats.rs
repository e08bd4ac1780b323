//! Three nodes sell theater seats. The leader is stopped halfway through, and still no seat is sold
//! twice and no booking is lost.
//!
//! `cargo run -p raft --example seats`

use std::collections::BTreeMap;
use std::sync::{Arc, RwLock};
use std::thread;
use std::time::Duration;

use raft::{Message, Node, NodeId};

const CLUSTER: [NodeId; 3] = [1, 2, 3];

type Name = &'static str;

/// The command. The first booking of a seat wins, so applying one twice changes nothing.
#[derive(Clone, Debug)]
struct Booking {
    seat: u32,
    name: Name,
}

/// The running nodes. There is no real network: a node sends by calling `receive` on the recipient.
static RUNNING: RwLock<BTreeMap<NodeId, Arc<Node<Booking, Name>>>> = RwLock::new(BTreeMap::new());

fn main() {
    for id in CLUSTER {
        start(id);
    }
    let leader = book(1, "Ada").leader;
    book(1, "Ben");

    // The node may send until it has stopped, so it must be dropped outside the lock.
    let stopped = RUNNING.write().unwrap().remove(&leader);
    drop(stopped);
    println!("Node {leader} has stopped.");

    assert_eq!(book(1, "Cleo").owner, "Ada");
    book(2, "Cleo");
}

/// Starts a node whose state machine records the owner of each seat.
fn start(id: NodeId) {
    // A real `save` appends the change to a file and calls `sync_data`.
    let mut disk = Vec::new();
    let save = move |change| disk.push(change);

    let send = |message: Message<Booking>| {
        if let Some(node) = RUNNING.read().unwrap().get(&message.to) {
            node.receive(message);
        }
    };

    let mut owners = BTreeMap::new();
    let apply = move |booking: Booking| *owners.entry(booking.seat).or_insert(booking.name);

    let node = Node::start(id, &CLUSTER, Vec::new(), save, send, apply);
    RUNNING.write().unwrap().insert(id, Arc::new(node));
}

/// The node that answered a booking, and who owns the seat according to it.
struct Receipt {
    leader: NodeId,
    owner: Name,
}

/// Tries each node until the leader answers. A booking is idempotent, so any error can be retried.
fn book(seat: u32, name: Name) -> Receipt {
    loop {
        let nodes = RUNNING.read().unwrap().clone();
        for (id, node) in nodes {
            let result = node.propose(Booking { seat, name }, Duration::from_secs(1));
            if let Ok(owner) = result {
                println!("{name} asks for seat {seat}. Node {id} says that it belongs to {owner}.");
                return Receipt { leader: id, owner };
            }
        }
        #[expect(clippy::disallowed_methods, reason = "a client backs off during an election")]
        thread::sleep(Duration::from_millis(50));
    }
}
