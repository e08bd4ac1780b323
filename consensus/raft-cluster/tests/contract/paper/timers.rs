//! Timers: how often heartbeats are sent, and that no timer fires without a purpose.

use std::sync::Arc;
use std::time::Duration;

use raft_cluster::rules::RoleName;
use raft_cluster::{Membership, Snapshot};

use crate::cluster::Cluster;
use crate::test_node::{TestNode, append, at, install, ms, snapshot};

/// In one second, the leader sends 20 heartbeats to each of two followers.
#[test]
fn idle_cluster_only_sends_heartbeats() {
    let mut cluster = Cluster::new(3);
    cluster.elect(1);
    cluster.run(ms(200));
    let before = cluster.requests;
    cluster.run(ms(1000));
    assert_eq!(cluster.requests - before, 40);
}

/// Otherwise the thread that waits for the deadline would spin.
#[test]
fn tick_always_moves_the_deadline() {
    for prepare in [
        |_: &mut TestNode| {},
        TestNode::time_out,
        TestNode::become_candidate,
        TestNode::become_leader,
        TestNode::become_leader_and_replicate,
    ] {
        let mut node = TestNode::new(3);
        prepare(&mut node);
        for round in 0..50 {
            node.time_out();
            assert!(node.core.deadline() > Some(node.now), "round {round}");
            if round % 3 == 0 {
                node.flush();
            }
        }
    }
}

#[test]
fn early_tick_changes_nothing() {
    for prepare in [
        TestNode::time_out,
        TestNode::become_candidate,
        TestNode::become_leader,
        TestNode::become_leader_and_replicate,
    ] {
        let mut node = TestNode::new(3);
        prepare(&mut node);
        let before = node.core.clone();
        let deadline = node.core.deadline().unwrap();
        node.core.tick(deadline - Duration::from_nanos(1));
        assert_eq!(node.core, before);
    }
}

#[test]
fn node_without_a_vote_never_starts_an_election() {
    let mut node = TestNode::new(3);
    let members = Arc::new(Membership::new([2, 3]));
    let complete = Snapshot { members, ..snapshot(at(1, 9), 4) };
    node.handle(2, install(1, &complete, 0, 4));
    let before = node.core.clone();
    node.core.tick(ms(1_000_000));
    assert_eq!(node.core.deadline(), None);
    assert_eq!(node.core.role(), RoleName::Learner);
    assert_eq!(node.core, before);
    node.handle(2, append(1, at(1, 9), &[1], 10));
    assert_eq!(node.core.deadline(), None);
}
