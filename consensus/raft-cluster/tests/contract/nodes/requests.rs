//! Reads and writes give correct results while leaders, members and snapshots change.

use std::sync::Arc;
use std::thread::{self, ThreadId};

use parking_lot::Mutex;
use raft_cluster::{Change, Config, Error, Index, Machine, Position};

use crate::nodes::clients::with_clients;
use crate::nodes::cluster::{Cluster, Outcome};
use crate::nodes::events::TIMEOUT;
use crate::nodes::recorder::Recorder;

#[test]
fn a_read_sees_all_acknowledged_commands() {
    let cluster = Cluster::stable(3);
    let mut successful_reads = 0;
    for number in 0..50 {
        let index = cluster.commit([number], 1);
        for node in cluster.nodes() {
            let Ok(last) = node.read(Recorder::last) else { continue };
            assert!(last >= index, "read {last} after {index} was acknowledged");
            successful_reads += 1;
        }
    }
    assert!(successful_reads > 25, "only {successful_reads} reads succeeded");
}

#[test]
fn an_isolated_leader_serves_no_reads() {
    let cluster = Cluster::new(3);
    cluster.commit([1], 3);
    let old = cluster.leader();
    cluster.isolate([old]);
    let read = cluster.node(old).read(Recorder::last);
    assert!(matches!(read, Err(Error::NotLeader { .. })), "{read:?}");
    cluster.commit([2], 2);
    assert!(cluster.node(old).read(Recorder::last).is_err());
}

#[test]
fn an_overwritten_command_is_reported_as_superseded() {
    let cluster = Cluster::stable(3);
    cluster.commit([1], 3);
    let old = cluster.leader();
    let before = cluster.status(old).last;
    cluster.isolate([old]);
    let lost = cluster.node(old).submit(vec![2]);
    let last = cluster.status(old).last;
    assert_eq!(last, Position { index: before.index + 1, ..before }, "the command was appended");
    cluster.commit([3], 2);
    cluster.heal([old]);
    assert_eq!(lost.outcome(), Err(Error::Superseded));
    cluster.commit([4], 3);
    assert_eq!(cluster.applied.nodes_with(&[2]), 0);
}

/// Retries a membership change until it has been made.
fn change(cluster: &Cluster, change: Change) {
    let attempt = || {
        let leader = cluster.find_leader()?;
        cluster.node(leader).change(change).ok()
    };
    cluster.events.poll(TIMEOUT, attempt).unwrap();
}

#[test]
fn members_can_be_added_and_removed_under_load() {
    let mut cluster = Cluster::new(3);
    cluster.commit([1], 3);
    cluster.start(4);
    cluster.start(5);
    with_clients(&mut cluster, 1, |cluster| {
        change(cluster, Change::Learner(4));
        change(cluster, Change::Voter(4));
        change(cluster, Change::Voter(5));
        cluster.commit([2], 5);
        // One of these may be the leader.
        change(cluster, Change::Remove(1));
        change(cluster, Change::Remove(2));
        cluster.kill(1);
        cluster.kill(2);
        cluster.commit([3], 3);
    });
    assert!(cluster.leader() >= 3);
}

#[test]
fn leadership_can_be_transferred() {
    let cluster = Cluster::stable(3);
    for round in 0..5 {
        cluster.commit([round], 3);
        let leader = cluster.leader();
        let next = cluster.after(leader, 1);
        assert!(cluster.node(next).transfer(leader).is_err(), "a follower cannot transfer");
        cluster.make_leader(next);
    }
    cluster.commit([100], 3);
}

fn frequent_snapshots(config: &mut Config) {
    config.snapshot_after = 1000;
    config.chunk = 5;
}

#[test]
fn a_restarted_node_restores_its_snapshot_once() {
    let mut cluster = Cluster::with_config(1, frequent_snapshots);
    // A snapshot is written in the background. The second starts only when the first is on disk.
    let mut last: u64 = 0;
    while cluster.applied.snapshots(1).taken < 2 {
        assert!(last < 100_000, "no second snapshot was taken");
        last = cluster.commit(last.to_le_bytes(), 1);
    }
    assert_eq!(cluster.applied.snapshots(1).restored, 0);
    cluster.restart(1);
    cluster.wait_until_applied(last, 1);
    assert_eq!(cluster.applied.snapshots(1).restored, 1);
}

/// Records which thread applies which index.
struct ThreadRecorder(Arc<Mutex<Vec<Applied>>>);

struct Applied {
    thread: ThreadId,
    index: Index,
}

impl Machine for ThreadRecorder {
    type Answer = ();

    fn apply(&mut self, index: Index, _: &[u8]) {
        self.0.lock().push(Applied { thread: thread::current().id(), index });
    }

    fn snapshot(&self) -> Vec<u8> {
        Vec::new()
    }

    fn restore(&mut self, _: &[u8]) {}
}

#[test]
fn a_single_thread_applies_all_commands_in_log_order() {
    let seen = Arc::new(Mutex::new(Vec::new()));
    let shared = Arc::clone(&seen);
    let cluster = Cluster::with_machine(1, |_| {}, move || ThreadRecorder(Arc::clone(&shared)));
    let leader = cluster.leader();
    let node = cluster.node(leader);
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                for pending in [(); 100].map(|()| node.submit(vec![1])) {
                    pending.outcome().unwrap();
                }
            });
        }
    });
    let seen = seen.lock();
    assert_eq!(seen.len(), 400);
    assert!(seen.iter().all(|applied| applied.thread == seen[0].thread));
    assert!(seen.is_sorted_by(|earlier, later| earlier.index < later.index));
}
