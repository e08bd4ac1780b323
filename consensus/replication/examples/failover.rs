//! Three nodes replicate a list of settings, each on its own thread. When the primary dies, a
//! failure detector notices and the most up-to-date replica takes over. No confirmed write is lost.
//!
//! `cargo run -p replication --example failover`

use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use failure_detector::Detector;
use replication::{Message, Node, NodeId};

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(50);
/// A node that has been silent for this long is suspected of having failed.
const FAILURE_TIMEOUT: Duration = Duration::from_secs(1);
const INBOX_CAPACITY: usize = 1_000;

/// What a node's thread receives.
enum Input {
    Message {
        from: NodeId,
        message: Message<String>,
    },
    /// Runs a closure on the node, on behalf of a client or an operator.
    Call(Call),
    Crash,
}

type Call = Box<dyn FnOnce(&mut Node<String>) + Send>;
type Inboxes = BTreeMap<NodeId, SyncSender<Input>>;

fn main() {
    let (alive, heartbeats) = sync_channel(10);
    let nodes = start_nodes(&alive);

    // Node 1 becomes the primary of nodes 1 to 3, in epoch 1.
    call(&nodes[&1], |node| node.promote(1, 1..=3)).expect("the epoch is new");
    for number in 1..=100 {
        write(&nodes[&1], format!("limit = {number}"));
    }
    println!("100 settings were written, and a replica acknowledged each one");

    nodes[&1].send(Input::Crash).expect("the node is running");
    wait_until_suspected(1, &heartbeats);

    // Only the replica that is further ahead is certain to have every confirmed write.
    let progress = |id: &NodeId| call(&nodes[id], |node| node.progress());
    let primary = [2, 3].into_iter().max_by_key(progress).expect("there are two replicas");
    println!("Node 1 has failed, and node {primary} takes over");
    call(&nodes[&primary], |node| node.promote(2, 2..=3)).expect("the epoch is new");
    write(&nodes[&primary], "limit = 101".into());

    for id in [2, 3] {
        let log = call(&nodes[&id], |node| node.log().to_vec());
        println!("Node {id} has {} settings, and the 100th is `{}`", log.len(), log[99].command);
        assert_eq!(log.len(), 101);
        assert_eq!(log[99].command, "limit = 100");
    }
}

/// Starts nodes 1 to 3. Each sends its ID to `alive` once per heartbeat interval.
fn start_nodes(alive: &SyncSender<NodeId>) -> Inboxes {
    let mut inboxes = Inboxes::new();
    let mut receivers = Vec::new();
    for id in 1..=3 {
        let (sender, receiver) = sync_channel(INBOX_CAPACITY);
        inboxes.insert(id, sender);
        receivers.push((id, receiver));
    }

    for (id, inbox) in receivers {
        let peers = inboxes.clone();
        let alive = alive.clone();
        thread::spawn(move || run_node(id, &inbox, &peers, &alive));
    }
    inboxes
}

/// Handles a node's inputs and sends its messages, until it crashes.
fn run_node(id: NodeId, inbox: &Receiver<Input>, peers: &Inboxes, alive: &SyncSender<NodeId>) {
    let mut node = Node::new(id);
    let mut next_heartbeat = Instant::now();
    loop {
        if Instant::now() >= next_heartbeat {
            next_heartbeat = Instant::now() + HEARTBEAT_INTERVAL;
            node.heartbeat();
            let _ = alive.try_send(id);
        }

        // Two nodes that block on each other's full inbox would deadlock. Dropping the message is
        // safe, because the next heartbeat makes up for it.
        for (to, message) in node.take_messages() {
            let _ = peers[&to].try_send(Input::Message { from: id, message });
        }

        let until_heartbeat = next_heartbeat.saturating_duration_since(Instant::now());
        match inbox.recv_timeout(until_heartbeat) {
            Ok(Input::Message { from, message }) => node.receive(from, message),
            Ok(Input::Call(call)) => call(&mut node),
            Err(RecvTimeoutError::Timeout) => {}
            Ok(Input::Crash) | Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}

/// Runs a closure on a node's thread and returns its result.
fn call<T: Send + 'static>(
    inbox: &SyncSender<Input>,
    method: impl FnOnce(&mut Node<String>) -> T + Send + 'static,
) -> T {
    let (reply, result) = sync_channel(1);
    let input = Input::Call(Box::new(move |node| {
        let _ = reply.send(method(node));
    }));
    inbox.send(input).expect("the node is running");
    result.recv().expect("the node replies")
}

/// Writes semi-synchronously: this returns once one replica has acknowledged the write.
fn write(primary: &SyncSender<Input>, setting: String) {
    let position = call(primary, |node| node.write(setting)).expect("the node is the primary");
    while call(primary, move |node| node.ack_count(position)) == 0 {
        thread::yield_now();
    }
}

/// Feeds heartbeats to a failure detector until it suspects `node`.
fn wait_until_suspected(node: NodeId, heartbeats: &Receiver<NodeId>) {
    let start = Instant::now();
    let mut detector = Detector::new(FAILURE_TIMEOUT);
    detector.heartbeat(node, Duration::ZERO);
    loop {
        if let Ok(id) = heartbeats.recv_timeout(HEARTBEAT_INTERVAL) {
            detector.heartbeat(id, start.elapsed());
        }
        let suspects = detector.check(start.elapsed());
        if suspects.contains(&node) {
            return;
        }
    }
}
