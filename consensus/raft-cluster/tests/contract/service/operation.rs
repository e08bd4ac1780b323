//! What an operator sees: panics, snapshots, shutdown and log messages.

use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use raft_cluster::service::{Error, StopReason, export};
use tempfile::TempDir;

use crate::service::cluster::Cluster;
use crate::service::list::{Gate, List};
use crate::service::{until, within};

#[tokio::test]
async fn a_cluster_recovers_from_a_panicking_command_by_skipping_it() {
    let mut cluster = Cluster::new().await;
    cluster.write(1, "before").await;
    let [leader, ..] = cluster.roles().await;
    assert_eq!(within(cluster.node(leader).propose(b"poison")).await, Err(Error::Unknown));
    let reason = within(cluster.node(leader).stopped()).await;
    let StopReason::ApplyPanicked { index, ref message } = reason else { panic!("{reason}") };
    assert_eq!(message, "the test machine panics on the command `poison`");

    // A plain restart runs into the same command.
    cluster.stop(1..=3);
    cluster.start(1..=3);
    until("a node panics again", || (1..=3).any(|id| cluster.node(id).status().is_none())).await;

    cluster.stop(1..=3);
    for id in 1..=3 {
        cluster.try_start(id, |options| options.skip_commands.extend([index])).unwrap();
    }
    cluster.write(2, "after").await;
    assert_eq!(cluster.read(3).await, ["before", "after"]);

    // An export must skip the command too.
    cluster.stop([3]);
    let scratch = TempDir::new().unwrap();
    let mut exported = List::default();
    export(&cluster.folder(3), scratch.path(), &[index].into(), &mut exported).unwrap();
    assert_eq!(exported.items, ["before", "after"]);
}

#[tokio::test]
async fn writes_continue_while_every_node_serializes_a_snapshot() {
    let cluster = Cluster::with(|options| options.raft.snapshot_after = 500).await;
    let gates = [1, 2, 3].map(|id| &cluster.machines[&id].snapshot_gate);
    let _closed = gates.map(Gate::close);
    for _ in 0..30 {
        cluster.write(1, "a").await;
    }
    until("all nodes take a snapshot", || gates.iter().all(|gate| gate.has_waiter())).await;
    cluster.write(2, "b").await;
    assert_eq!(cluster.read(3).await.len(), 31);
}

#[tokio::test]
async fn a_stopped_node_says_so() {
    let cluster = Cluster::new().await;
    let [leader, follower, _] = cluster.roles().await;
    let node = cluster.node(leader);
    within(node.shutdown()).await;
    assert_eq!(within(node.stopped()).await, StopReason::Shutdown);
    assert_eq!(node.read(|_| ()).await, Err(Error::Stopped));
    within(node.leadership().wait_for(|current| current.leader.is_none())).await.unwrap();
    cluster.write(follower, "a").await;
}

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The subscriber is global, because events come from the nodes' own threads.
#[tokio::test]
async fn elections_snapshots_and_refusals_are_traced() {
    let log = Log::default();
    let writer = log.clone();
    tracing_subscriber::fmt().with_ansi(false).with_writer(move || writer.clone()).init();

    let mut cluster = Cluster::with(|options| options.raft.snapshot_after = 500).await;
    for _ in 0..30 {
        cluster.write(1, "a").await;
    }
    cluster.stop([3]);
    std::fs::remove_dir_all(cluster.folder(3)).unwrap();
    cluster.start([3]);
    for event in [
        ["INFO", "role=Candidate"],
        ["INFO", "role=Leader"],
        ["INFO", "took a snapshot"],
        ["INFO", "restored a snapshot"],
        ["WARN", "node 3 was wiped"],
        ["ERROR", "node 3 was wiped"],
    ] {
        let matches = |line: &str| event.iter().all(|part| line.contains(part));
        until(event[1], || String::from_utf8_lossy(&log.0.lock()).lines().any(matches)).await;
    }
}
