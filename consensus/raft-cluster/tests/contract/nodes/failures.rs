//! A failure of the disk or the state machine stops its node, and only that node.
//!
//! The bug numbers are those of the tests in `regressions`.

use std::fs;
use std::io::ErrorKind;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;

use raft_cluster::disk::Folder;
use raft_cluster::{Config, Error, HardState, Machine as _, Node, RoleName, Status, Stored};
use tempfile::TempDir;
use wal::Options;

use crate::nodes::cluster::{Cluster, Outcome};
use crate::nodes::events::Events;
use crate::nodes::gate::Mode;
use crate::nodes::network::NoNetwork;
use crate::nodes::recorder::{AppliedLog, Recorder};
use crate::nodes::shutdown::assert_stopped;

/// Returns a cluster of one node, whose leader therefore cannot change.
fn single_node() -> Cluster {
    let cluster = Cluster::new(1);
    cluster.commit([1], 1);
    cluster
}

fn assert_next_command_stops_the_node(cluster: &Cluster) {
    let pending = cluster.node(1).submit(vec![2]);
    assert_eq!(pending.outcome(), Err(Error::Unknown));
    cluster.events.wait_until("the node stopped", || cluster.node(1).status().is_none());
    assert_stopped(cluster.node(1));
}

#[test]
fn a_panic_in_the_state_machine_stops_the_node() {
    let cluster = single_node();
    cluster.machine_gates[&1].set(Mode::Panic);
    assert_next_command_stops_the_node(&cluster);
}

#[test]
fn a_panic_in_the_disk_stops_the_node() {
    let cluster = single_node();
    cluster.disks[&1].gate.set(Mode::Panic);
    assert_next_command_stops_the_node(&cluster);
    assert!(cluster.node(1).failure().is_none());
}

/// Bug 15: an error was treated as an empty result.
#[test]
fn a_disk_error_stops_the_node_and_is_reported() {
    let cluster = single_node();
    cluster.disks[&1].gate.set(Mode::Fail);
    assert_next_command_stops_the_node(&cluster);
    let failure = cluster.node(1).failure().unwrap();
    assert_eq!(failure.kind(), ErrorKind::StorageFull);
}

#[test]
fn a_disk_error_during_a_snapshot_stops_the_node() {
    let cluster = Cluster::with_config(1, |config| config.snapshot_after = 200);
    cluster.commit([1], 1);
    // Block the machine until all entries are saved, so that the next write is the snapshot.
    let machine = &cluster.machine_gates[&1];
    machine.close();
    let last: Vec<_> = (0..5).map(|_| cluster.node(1).submit(vec![2; 100])).collect();
    cluster.wait_until_committed(1);
    cluster.disks[&1].gate.set(Mode::Fail);
    machine.open();
    for pending in last {
        let _ = pending.outcome();
    }
    cluster.events.wait_until("the node stopped", || cluster.node(1).status().is_none());
}

#[test]
fn a_panic_in_a_read_is_passed_to_the_caller() {
    let cluster = single_node();
    let node = cluster.node(1);
    let read = || node.read::<()>(|_| panic!("an injected panic"));
    let panic = catch_unwind(AssertUnwindSafe(read)).unwrap_err();
    assert_eq!(panic.downcast_ref(), Some(&"an injected panic"));
    assert_ne!(node.read(Recorder::last), Err(Error::Stopped), "the node keeps running");
    cluster.commit([2], 1);
}

#[test]
fn the_cluster_continues_without_a_failed_node() {
    let mut cluster = Cluster::new(3);
    cluster.commit([1], 3);
    let leader = cluster.leader();
    cluster.disks[&leader].gate.set(Mode::Fail);
    let _ = cluster.node(leader).submit(vec![2]).outcome();
    cluster.commit([3], 2);
    cluster.disks[&leader].gate.open();
    cluster.restart(leader);
    cluster.commit([4], 3);
}

/// Bug 16: a failed write was retried, and appeared to succeed. Here the node stops at the first
/// error, and the acknowledged commands are still there after a restart.
#[test]
fn a_failed_write_is_never_retried() {
    for earlier_commands in 0..4 {
        let mut cluster = Cluster::new(1);
        let first = cluster.commit([1], 1);
        for number in 0..earlier_commands {
            cluster.commit([2, number], 1);
        }
        let gate = Arc::clone(&cluster.disks[&1].gate);
        gate.set(Mode::Fail);
        assert_eq!(cluster.node(1).submit(vec![3]).outcome(), Err(Error::Unknown));
        let calls = gate.passes();
        gate.open();
        cluster.kill(1);
        assert_eq!(gate.passes(), calls, "the disk was called again");
        cluster.start(1);
        let last = cluster.commit([4], 1);
        let last_acknowledged = first + u64::from(earlier_commands);
        let first_of_new_term = last_acknowledged + 1;
        assert_eq!(last, first_of_new_term + 1, "only the failed command is missing");
    }
}

/// Starts a single node on real files. The segments are small, so new files are created often.
fn start(directory: &Path, applied: &Arc<AppliedLog>) -> (Node<Recorder>, Stored) {
    let options = Options { segment_bytes: 8192, ..Options::new(1) };
    let (folder, stored) = Folder::open_with(directory, &options).unwrap();
    let mut config = Config::new(1, [1]).unwrap();
    config.snapshot_after = 2_000;
    let machine = Recorder::new(1, applied, &Arc::default());
    let node = Node::start(config, stored.clone(), machine, folder, Arc::new(NoNetwork));
    (node.unwrap(), stored)
}

fn wait_until_leader(node: &Node<Recorder>) -> Status {
    let is_leader = || node.status().unwrap().role == RoleName::Leader;
    Events::default().wait_until("the node was elected", is_leader);
    node.status().unwrap()
}

/// Bug 16, on real files: the folder is moved away, so that the next segment cannot be created.
#[test]
fn a_real_disk_error_stops_the_node_without_losing_commands() {
    let directory = TempDir::new().unwrap();
    let here = directory.path().join("here");
    let away = directory.path().join("away");
    let applied = Arc::default();
    let (node, _) = start(&here, &applied);
    wait_until_leader(&node);
    let mut acknowledged = vec![node.submit(vec![1; 100]).outcome().unwrap()];

    fs::rename(&here, &away).unwrap();
    let error = loop {
        match node.submit(vec![2; 100]).outcome() {
            Ok(index) => acknowledged.push(index),
            Err(error) => break error,
        }
        assert!(acknowledged.len() < 10_000, "no new segment was needed");
    };
    // If writing a snapshot failed first, the node had already stopped.
    assert!(matches!(error, Error::Unknown | Error::Stopped), "{error}");

    // The node must stay stopped, although the disk works again.
    fs::rename(&away, &here).unwrap();
    Events::default().wait_until("the node stopped", || node.status().is_none());
    drop(node);

    let (node, stored) = start(&here, &applied);
    let last = stored.base() + stored.entries.len() as u64;
    assert!(last >= *acknowledged.last().unwrap(), "an acknowledged entry was lost");
    wait_until_leader(&node);
    assert!(node.submit(vec![3]).outcome().unwrap() > last);
}

/// Bug 26: compaction deleted the only record of the term and vote.
#[test]
fn term_and_vote_outlive_compaction() {
    let directory = TempDir::new().unwrap();
    let applied = Arc::default();
    let mut expected = HardState { term: 0, vote: None };
    for _ in 0..3 {
        let (node, stored) = start(directory.path(), &applied);
        assert_eq!(stored.hard_state, expected);
        expected = HardState { term: wait_until_leader(&node).term, vote: Some(1) };
        for number in 0..200 {
            node.submit(vec![number; 100]).outcome().unwrap();
        }
    }
    let (node, stored) = start(directory.path(), &applied);
    drop(node);
    assert_eq!(stored.hard_state, expected);

    // This proves something only if the records of the first two runs have really been deleted.
    assert!(stored.base() > 2 * 200, "compacted only up to {}", stored.base());
    let mut machine = Recorder::new(2, &applied, &Arc::default());
    machine.restore(&stored.snapshot.as_ref().unwrap().bytes);
    assert_eq!(machine.last(), stored.base());
    let files = fs::read_dir(directory.path()).unwrap().count();
    assert!(files < 20, "{files} files are left, so nothing was deleted");
}
