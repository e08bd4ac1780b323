//! Elects a leader in one process, after the highest node has crashed.
//!
//! `cargo run -p bully --example bully_election`

use bully::{Config, Message, Node}; // Or `lock::Node` instead of `Node`.
use std::{collections::BTreeMap, sync::LazyLock};
use tokio::time::{Duration, Instant, sleep_until};

const NODES: u64 = 4; // Try 3 to 6.

#[tokio::main(flavor = "current_thread")]
async fn main() {
    // Each node is a task. The network is a channel, in which a message takes 100 ms.
    let (network, mut messages) = tokio::sync::mpsc::channel(100);
    let mut nodes = BTreeMap::new();
    for id in 1..=NODES {
        let config = Config {
            id,
            cluster: (1..=NODES).collect(),
            heartbeat_interval: Duration::from_millis(200),
            election_timeout: Duration::from_millis(500),
        };
        let saved = 0; // The last number that was passed to `save`, or 0 at first.
        let save = |_epoch| async {}; // A real node writes this election counter to its disk.
        let network = network.clone();
        let send = move |message: Message| {
            log(&format!("node {id} -> node {}: {:?}", message.to, message.body));
            _ = network.try_send((Instant::now(), message));
        };
        nodes.insert(id, Node::start(config, saved, save, send));
    }
    nodes.remove(&NODES);
    log(&format!("node {NODES}: crashes"));

    let mut leader = nodes[&1].leader();
    tokio::spawn(async move {
        while let Some((sent, message)) = messages.recv().await {
            sleep_until(sent + Duration::from_millis(100)).await;
            if let Some(node) = nodes.get(&message.to) {
                node.receive(message);
            }
        }
    });
    let token = leader.wait_for(Option::is_some).await.unwrap().unwrap();
    log(&format!("node 1: knows that node {} leads", token.id));
}

/// Prints an event, with the time since the first one.
fn log(event: &str) {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    println!("{:.1} s  {event}", START.elapsed().as_secs_f64());
}
