//! The pictures of the recipes for several machines.
//!
//! Each test runs a small scenario on a paused clock, and records its events in named lanes. `draw`
//! then turns them into a timeline, and fails if that differs from the stored SVG file. Times are in
//! milliseconds, and are chosen only to make the picture clear. The tests also play the network,
//! in which a message takes some milliseconds to arrive.

use std::collections::BTreeMap;

use tokio::time::sleep;

use super::ms;
use super::timeline::Shape::{Dot, Moment, RedBar};
use super::timeline::{add_lanes, draw, now, record};

/// A long outage makes the detector suspect a node, but one missed heartbeat does not.
#[tokio::test(start_paused = true)]
async fn failure_detector() {
    let mut detector = failure_detector::Detector::new(ms(300));
    let mut suspected_since = BTreeMap::new();

    for step in 0..90 {
        // The nodes take turns. db-2 has a long outage, and db-3 misses one heartbeat.
        let sender = match step % 6 {
            0 => Some("db-1"),
            2 if !(30..65).contains(&step) => Some("db-2"),
            4 if !(20..26).contains(&step) => Some("db-3"),
            _ => None,
        };
        if let Some(node) = sender {
            let has_recovered = detector.heartbeat(node, now());
            if has_recovered {
                record(node, RedBar, suspected_since[node]);
            }
            record(node, Dot, now());
        }

        for node in detector.check(now()) {
            suspected_since.insert(node, now());
        }
        sleep(ms(20)).await;
    }
    draw("failure-detector", &[(Dot, "heartbeat"), (RedBar, "suspected")]);
}

/// The primary fails and node 2 takes over. Node 3 is far away, so it gets every write late.
#[tokio::test(start_paused = true)]
async fn replication() {
    use replication::{Message, Node, NodeId};

    struct InFlight {
        arrival: u32,
        from: NodeId,
        to: NodeId,
        message: Message<u32>,
    }
    const CRASH: u32 = 62;
    const FAILOVER: u32 = 70;

    let mut nodes = [1, 2, 3].map(Node::new);
    let mut network = Vec::new();
    let mut entries_drawn = [0; 3];
    nodes[0].promote(1, [1, 2, 3]).unwrap();
    add_lanes(["node 1", "node 2", "node 3"]);

    for tick in 0..130 {
        sleep(ms(10)).await;
        if tick == CRASH {
            record("node 1 fails", Moment, now());
        } else if tick == FAILOVER {
            nodes[1].promote(2, [1, 2, 3]).unwrap();
        }

        // The writes end early, so that the last one still reaches every node.
        let is_write_due = tick % 7 == 0 && tick < 120;
        let has_primary = !(CRASH..FAILOVER).contains(&tick);
        if is_write_due && has_primary {
            let primary = usize::from(tick >= FAILOVER);
            nodes[primary].write(tick).unwrap();
        }

        for (index, node) in nodes.iter_mut().enumerate() {
            let from = index as NodeId + 1;
            if from == 1 && tick >= CRASH {
                continue;
            }
            for (to, message) in node.take_messages() {
                // Node 3 is far away from the others.
                let delay = if from == 3 || to == 3 { 9 } else { 1 };
                network.push(InFlight { arrival: tick + delay, from, to, message });
            }
            for _ in entries_drawn[index]..node.log().len() {
                record(format!("node {from}"), Dot, now());
            }
            entries_drawn[index] = node.log().len();
        }

        for packet in network.extract_if(.., |packet| packet.arrival <= tick) {
            nodes[packet.to as usize - 1].receive(packet.from, packet.message);
        }
    }
    draw("replication", &[(Dot, "write added to the node's log")]);
}
