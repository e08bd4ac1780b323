//! A slow disk, state machine or peer delays only what depends on it.

use std::time::{Duration, Instant};

use raft_cluster::{NodeId, RoleName};

use crate::nodes::cluster::{Cluster, HEARTBEAT, LONG_ELECTION, Outcome};
use crate::nodes::events::let_run;
use crate::nodes::network::Conditions;
use crate::nodes::recorder::Recorder;

/// Returns whether a node remains the leader for three election timeouts.
fn stays_leader(cluster: &Cluster, leader: NodeId) -> bool {
    let term = cluster.status(leader).term;
    cluster.events.never(LONG_ELECTION * 3, || {
        let status = cluster.status(leader);
        status.role != RoleName::Leader || status.term != term
    })
}

#[test]
fn a_followers_slow_disk_does_not_delay_commits() {
    let cluster = Cluster::stable(3);
    cluster.commit([1], 3);
    let leader = cluster.leader();
    let slow = cluster.after(leader, 1);
    let disk = &cluster.disks[&slow].gate;
    disk.close();
    for number in 0..20 {
        let index = cluster.node(leader).submit(vec![2, number]).outcome().unwrap();
        cluster.wait_until_applied(index, 2);
    }
    cluster.events.wait_until("the disk was blocked", || disk.has_waiter());
    assert!(stays_leader(&cluster, leader));
    assert_eq!(cluster.applied.nodes_with(&[2, 0]), 2, "a node only applies durable entries");
    disk.open();
    cluster.commit([3], 3);
}

/// It is the only follower left, so nothing can be committed. But it still answers heartbeats.
#[test]
fn a_follower_with_a_slow_disk_still_confirms_the_leader() {
    let cluster = Cluster::stable(3);
    cluster.commit([1], 3);
    let leader = cluster.leader();
    let [slow, isolated] = [1, 2].map(|offset| cluster.after(leader, offset));
    let disk = &cluster.disks[&slow].gate;
    disk.close();
    cluster.isolate([isolated]);
    let pending = cluster.node(leader).submit(vec![2]);
    cluster.events.wait_until("the disk was blocked", || disk.has_waiter());
    assert!(stays_leader(&cluster, leader));
    // A read does not wait for that disk either.
    assert!(cluster.node(leader).read(Recorder::last).is_ok());
    let pending = pending.wait_timeout(Duration::ZERO).unwrap_err();
    disk.open();
    assert!(pending.outcome().is_ok());
}

/// The followers commit the entry. The leader applies it once its own write has finished.
#[test]
fn a_leaders_slow_disk_delays_only_its_own_answers() {
    let cluster = Cluster::stable(3);
    cluster.commit([1], 3);
    let leader = cluster.leader();
    let disk = &cluster.disks[&leader].gate;
    disk.close();
    let pending = cluster.node(leader).submit(vec![2]);
    cluster.events.wait_until("2 nodes applied it", || cluster.applied.nodes_with(&[2]) == 2);
    cluster.events.wait_until("the disk was blocked", || disk.has_waiter());
    assert!(stays_leader(&cluster, leader));
    let pending = pending.wait_timeout(Duration::ZERO).unwrap_err();
    disk.open();
    cluster.wait_until_applied(pending.outcome().unwrap(), 3);
}

#[test]
fn a_slow_link_to_one_follower_does_not_delay_commits() {
    let cluster = Cluster::stable(3);
    cluster.commit([1], 3);
    let leader = cluster.leader();
    let slow = cluster.after(leader, 1);
    cluster.network.set_delay(slow, Duration::from_hours(1));
    for number in 0..30 {
        cluster.node(leader).submit(vec![number]).outcome().unwrap();
    }
    cluster.network.set_delay(slow, Duration::ZERO);
    cluster.commit([100], 3);
}

/// This network reports a lost message at once, so only the node's own pause limits the retries.
#[test]
fn an_unreachable_peer_is_not_retried_in_a_tight_loop() {
    let cluster = Cluster::stable(3);
    let leader = cluster.leader();
    let [one, two] = [1, 2].map(|offset| cluster.after(leader, offset));
    let assert_few_requests = || {
        let start = Instant::now();
        let before = cluster.network.traffic().requests;
        let_run(HEARTBEAT * 10);
        let requests = cluster.network.traffic().requests - before;
        let heartbeats = (start.elapsed().as_micros() / HEARTBEAT.as_micros() + 1) as u64;
        // Each of the three nodes may send each of its two peers three requests per heartbeat.
        assert!(requests <= heartbeats * 3 * 2 * 3, "{requests} in {heartbeats} heartbeats");
    };
    cluster.isolate([one]);
    let _ = cluster.node(leader).submit(vec![1]);
    assert_few_requests();

    cluster.isolate([leader, two]);
    let has_candidate = || (1..=3).any(|id| cluster.status(id).role == RoleName::Candidate);
    cluster.events.wait_until("an election started", has_candidate);
    assert_few_requests();
}

#[test]
fn a_silently_lost_message_is_sent_again() {
    let cluster = Cluster::new(3);
    cluster.network.set(Conditions { silent_loss: true, ..Conditions::UNRELIABLE });
    for number in 0..10 {
        cluster.commit([number], 2);
    }
    cluster.network.set(Conditions::default());
    cluster.commit([100], 3);
}

#[test]
fn no_second_snapshot_is_taken_while_the_first_is_being_written() {
    let cluster = Cluster::with_config(1, |config| config.snapshot_after = 400);
    let machine = &cluster.machine_gates[&1];
    let disk = &cluster.disks[&1].gate;
    cluster.commit([1], 1);
    machine.close();
    let all: Vec<_> =
        (0..4000).map(|number: u16| cluster.node(1).submit(number.to_le_bytes())).collect();
    cluster.wait_until_committed(1);
    disk.close();
    machine.open();
    for pending in all {
        assert!(pending.outcome().is_ok());
    }
    cluster.events.wait_until("the disk was blocked", || disk.has_waiter());
    assert_eq!(cluster.applied.snapshots(1).taken, 1);
    disk.open();
    cluster.commit([2], 1);
}

/// The node's lock is not held while the state machine runs.
#[test]
fn a_slow_state_machine_does_not_delay_replication() {
    let cluster = Cluster::stable(3);
    cluster.commit([1], 3);
    let leader = cluster.leader();
    let machine = &cluster.machine_gates[&leader];
    machine.close();
    let blocked = cluster.node(leader).submit(vec![2]);
    cluster.events.wait_until("the machine was blocked", || machine.has_waiter());
    let queued: Vec<_> = (3..10).map(|number| cluster.node(leader).submit(vec![number])).collect();
    cluster.events.wait_until("2 nodes applied it", || cluster.applied.nodes_with(&[9]) == 2);
    assert!(stays_leader(&cluster, leader) && machine.has_waiter());
    machine.open();
    for pending in queued.into_iter().chain([blocked]) {
        pending.outcome().unwrap();
    }
}
