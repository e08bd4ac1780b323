//! Elects a leader in a ring of five nodes in one process, of which one has crashed.
//!
//! `cargo run -p ring --example ring_election`

use ring::{Body, Config, Message, Node}; // Or `lock::Node` instead of `Node`.
use std::{collections::BTreeMap, sync::LazyLock};
use tokio::time::{Duration, Instant, sleep_until};

const CRASHED_NODE: u64 = 3; // Try 1 to 5.
const HIGHEST_RUNNING: u64 = if CRASHED_NODE == 5 { 4 } else { 5 };

#[tokio::main(flavor = "current_thread")]
async fn main() {
    // Each node is a task. The network is a channel, in which a message takes 100 ms.
    let (network, mut messages) = tokio::sync::mpsc::channel(100);
    let mut nodes = BTreeMap::new();
    for id in 1..=5 {
        let config = Config {
            id,
            cluster: vec![1, 2, 3, 4, 5], // Each node sends to the next, and the last to the first.
            heartbeat_interval: Duration::from_secs(2),
            election_timeout: Duration::from_secs(6),
        };
        let saved = 0; // The last number that was passed to `save`, or 0 at first.
        let save = |_epoch| async {}; // A real node writes this election counter to its disk.
        let network = network.clone();
        let send = move |message: Message| {
            if let Body::Claim(claim) = message.body {
                let candidate = claim.token.id;
                let rank = if candidate == HIGHEST_RUNNING { " (the highest)" } else { "" };
                let news = if claim.elected { "has won" } else { "wants to lead" };
                log(&format!("node {id} -> node {}: id {candidate}{rank} {news}", message.to));
            }
            _ = network.try_send((Instant::now(), message));
        };
        nodes.insert(id, Node::start(config, saved, save, send));
    }
    nodes.remove(&CRASHED_NODE);
    log(&format!("node {CRASHED_NODE}: crashes"));

    let leaders: Vec<_> = nodes.values().map(Node::leader).collect();
    tokio::spawn(async move {
        while let Some((sent, message)) = messages.recv().await {
            sleep_until(sent + Duration::from_millis(100)).await;
            if let Some(node) = nodes.get(&message.to) {
                node.receive(message);
            }
        }
    });
    // Waits until every running node knows the leader.
    for mut leader in leaders {
        leader.wait_for(Option::is_some).await.unwrap();
    }
}

/// Prints an event, with the time since the first one.
fn log(event: &str) {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    println!("{:.1} s  {event}", START.elapsed().as_secs_f64());
}
