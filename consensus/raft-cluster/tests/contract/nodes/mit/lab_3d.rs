//! Lab 3D: log compaction, and followers that need a snapshot.

use std::time::Duration;

use raft_cluster::Config;

use crate::nodes::cluster::Cluster;
use crate::nodes::disk::MemoryDisk;
use crate::nodes::network::Conditions;

/// The number of entries between two snapshots, as in the labs.
const INTERVAL: usize = 10;
/// The size of an entry with an 8-byte command, as the log counts it.
const ENTRY_BYTES: usize = 64 + 8;

/// The limit on the entries on a disk. The labs allow 2,000 bytes, at about 30 bytes per entry.
const MAX_ENTRIES: usize = 2_000 / 30;

#[derive(Clone, Copy, Default)]
struct Faults {
    /// Whether one node is isolated in each round.
    isolate: bool,
    /// Whether one node crashes in each round.
    crash: bool,
    conditions: Conditions,
}

#[test]
fn snapshot_basic() {
    run(Faults::default());
}

#[test]
fn snapshot_install() {
    run(Faults { isolate: true, ..Faults::default() });
}

#[test]
fn snapshot_install_unreliable() {
    run(Faults { isolate: true, conditions: Conditions::UNRELIABLE, ..Faults::default() });
}

#[test]
fn snapshot_install_crash() {
    run(Faults { crash: true, ..Faults::default() });
}

#[test]
fn snapshot_install_unreliable_crash() {
    run(Faults { crash: true, conditions: Conditions::UNRELIABLE, ..Faults::default() });
}

fn frequent_snapshots(config: &mut Config) {
    config.snapshot_after = INTERVAL * ENTRY_BYTES;
    // A snapshot has 16 bytes, so it is sent in four pieces.
    config.chunk = 4;
}

fn command(round: u64) -> Vec<u8> {
    round.to_le_bytes().to_vec()
}

/// In each round, `faults` can make one node miss a batch of commands, so that it has to catch up.
fn run(faults: Faults) {
    let mut cluster = Cluster::on_folders(3, frequent_snapshots);
    cluster.network.set(faults.conditions);
    cluster.commit(command(0), 3);
    for round in 0..15 {
        let leader = cluster.leader();
        let next = cluster.after(leader, 1);
        let targets_leader = round % 3 == 1;
        let victim = if targets_leader { leader } else { next };
        let sender = if targets_leader { next } else { leader };
        if faults.isolate {
            cluster.isolate([victim]);
            cluster.commit(command(round), 2);
        }
        if faults.crash {
            cluster.kill(victim);
            cluster.commit(command(round), 2);
        }
        let has_all_nodes = !faults.isolate && !faults.crash;
        fill_logs(&cluster, sender, round, if has_all_nodes { 3 } else { 2 });
        cluster.heal([victim]);
        if !cluster.is_running(victim) {
            cluster.start(victim);
        }
        cluster.commit(command(round), 3);
    }
    assert_snapshots_were_used(&cluster, faults);
}

/// Proposes about enough commands for a snapshot, all at once, and checks that the logs stay short.
fn fill_logs(cluster: &Cluster, sender: u64, round: u64, nodes: usize) {
    // The number varies from round to round, between half an interval and one and a half.
    let sent = INTERVAL as u64 / 2 + round * 7 % INTERVAL as u64;
    let all: Vec<_> =
        (0..sent).map(|number| cluster.node(sender).submit(command(number))).collect();
    // They fail if the sender is not the leader, which does not matter.
    for pending in all {
        let _ = pending.wait_timeout(Duration::from_millis(50));
    }
    cluster.commit(command(round), nodes);
    // Snapshots are written in the background.
    let is_compacted = |disk: &MemoryDisk| disk.stored.lock().entries.len() <= MAX_ENTRIES;
    let all_are_compacted = || cluster.disks.values().all(is_compacted);
    cluster.events.wait_until("the logs were compacted", all_are_compacted);
}

fn assert_snapshots_were_used(cluster: &Cluster, faults: Faults) {
    let counts = [1, 2, 3].map(|id| cluster.applied.snapshots(id));
    let taken: u64 = counts.iter().map(|counts| counts.taken).sum();
    assert!(taken >= 15, "only {taken} snapshots were taken");
    if faults.isolate || faults.crash {
        assert!(counts.iter().any(|counts| counts.restored > 0), "no snapshot was restored");
    }
}

/// All nodes crash at the same time, five times, and the log continues where it was.
#[test]
fn snapshot_all_crash() {
    let mut cluster = Cluster::on_folders(3, frequent_snapshots);
    cluster.commit(command(0), 3);
    for round in 0..5 {
        fill_logs(&cluster, cluster.leader(), round, 3);
        let before = cluster.commit(command(round), 3);
        cluster.restart_all();
        assert!(cluster.commit(command(round), 3) > before);
    }
}

/// Nodes that restart from a snapshot initialize their commit index from it.
#[test]
fn snapshot_init() {
    let mut cluster = Cluster::on_folders(3, frequent_snapshots);
    for round in 0..=INTERVAL as u64 {
        cluster.commit(command(round), 3);
    }
    let all_have_snapshots = || cluster.disks.values().all(MemoryDisk::has_snapshot);
    cluster.events.wait_until("all nodes saved a snapshot", all_have_snapshots);
    for round in 0..2 {
        cluster.restart_all();
        cluster.commit(command(round), 3);
    }
}
