//! The disk, the state machine and the network may call back into their node.
//!
//! This is bug 22 of the regression tests: user code was called while the node's lock was held.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use raft_cluster::{Error, Node};

use crate::nodes::cluster::{Cluster, Outcome};
use crate::nodes::gate::Gate;
use crate::nodes::shutdown::assert_finishes;

/// The callback proposes only a few commands, because each of them causes further callbacks.
const MAX_PROPOSALS: u64 = 5;
const COMMAND: &[u8] = b"from a callback";

#[derive(Default)]
struct Callbacks {
    started: AtomicU64,
    finished: AtomicU64,
}

/// Makes every thread that passes the gate call node 1, and checks that the cluster keeps working.
fn assert_reentrant(nodes: u64, gate: fn(&Cluster) -> &Gate) {
    assert_finishes(move || {
        let cluster = Cluster::stable(nodes);
        cluster.make_leader(1);
        cluster.commit([1], nodes as usize);

        let callbacks = Arc::new(Callbacks::default());
        let shared = Arc::clone(&callbacks);
        let node = cluster.handle(1);
        gate(&cluster).set_callback(move || {
            let number = shared.started.fetch_add(1, SeqCst);
            node.with(Node::status);
            if number < MAX_PROPOSALS {
                node.with(|node| drop(node.submit(COMMAND)));
            }
            shared.finished.fetch_add(1, SeqCst);
        });

        for number in 0..10 {
            let outcome = cluster.node(cluster.leader()).submit(vec![2, number]).outcome();
            assert_ne!(outcome, Err(Error::Unknown));
        }
        let is_applied = || cluster.applied.nodes_with(COMMAND) > 0;
        cluster.events.wait_until("a callback's command was applied", is_applied);

        gate(&cluster).set_callback(|| ());
        let all_returned = || callbacks.finished.load(SeqCst) == callbacks.started.load(SeqCst);
        cluster.events.wait_until("all callbacks returned", all_returned);
    });
}

#[test]
fn a_disk_can_call_its_node() {
    assert_reentrant(1, |cluster| &cluster.disks[&1].gate);
}

#[test]
fn a_state_machine_can_call_its_node() {
    assert_reentrant(1, |cluster| &cluster.machine_gates[&1]);
}

#[test]
fn a_network_can_call_its_node() {
    assert_reentrant(3, |cluster| &cluster.network.gate);
}
