//! Nodes that return without data that they had acknowledged.

use std::fs;
use std::path::Path;

use raft_cluster::NodeId;
use raft_cluster::service::{StartError, StopReason};
use tempfile::TempDir;
use tokio::time::timeout;

use crate::cluster::Cluster;
use crate::{BRIEFLY, within};

/// Copies a folder that may be in use. It skips `identity.new`, which exists only for a moment.
fn copy_folder(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().flatten() {
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_folder(&entry.path(), &target);
        } else if entry.file_name() != "identity.new" {
            fs::copy(entry.path(), target).unwrap();
        }
    }
}

fn back_up(cluster: &Cluster, id: NodeId) -> TempDir {
    let copy = TempDir::new().unwrap();
    copy_folder(&cluster.folder(id), copy.path());
    copy
}

fn put_back(cluster: &Cluster, id: NodeId, copy: &TempDir) {
    fs::remove_dir_all(cluster.folder(id)).unwrap();
    copy_folder(copy.path(), &cluster.folder(id));
}

async fn assert_refused(cluster: &Cluster, id: NodeId, expected: &str) {
    let reason = within(cluster.node(id).stopped()).await;
    assert!(matches!(&reason, StopReason::Refused(text) if text.contains(expected)), "{reason}");
}

/// Only nodes 1 and 2 have the second write. If a wiped node 2 could vote, it would elect node 3,
/// which would then overwrite that write on node 1 as well.
#[tokio::test]
async fn a_wiped_node_is_refused_even_after_all_nodes_were_restarted() {
    let mut cluster = Cluster::new().await;
    cluster.write(1, "100").await;
    cluster.stop([3]);
    cluster.write(1, "900").await;
    cluster.stop([1, 2]);
    fs::remove_dir_all(cluster.folder(2)).unwrap();

    cluster.start([2, 3]);
    assert_refused(&cluster, 2, "was wiped").await;
    cluster.start([1]);
    assert_eq!(cluster.read(3).await, ["100", "900"]);
}

/// The witness knows nothing of the lost write, but it has seen the node since the copy was made.
#[tokio::test]
async fn a_copy_from_before_a_restart_is_refused_however_often_it_is_started() {
    let mut cluster = Cluster::new().await;
    // Restarting a follower writes nothing, so only the restart itself can give the copy away.
    let [leader, node, witness] = cluster.roles().await;
    cluster.stop([node]);
    let copy = back_up(&cluster, node);
    cluster.start([node]);
    cluster.settle().await;
    cluster.stop([witness]);
    cluster.write(leader, "a").await;
    cluster.stop([leader, node]);
    put_back(&cluster, node, &copy);
    for _ in 0..3 {
        cluster.start([node]);
        cluster.stop([node]);
    }

    cluster.start([node, witness]);
    assert_refused(&cluster, node, "is an old copy").await;
    cluster.start([leader]);
    assert_eq!(cluster.read(witness).await, ["a"]);
}

/// Copies the folder of the running node 2. Then nodes 1 and 2 acknowledge a write while node 3 is
/// down, all nodes stop, and node 2 gets the copy back.
async fn roll_back_one_write() -> Cluster {
    let mut cluster = Cluster::new().await;
    cluster.stop([3]);
    cluster.write(2, "kept").await;
    let copy = back_up(&cluster, 2);
    cluster.write(1, "missing from the copy").await;
    cluster.stop([1, 2]);
    put_back(&cluster, 2, &copy);
    cluster
}

#[tokio::test]
async fn a_copy_of_a_running_node_is_refused_if_it_lacks_one_write() {
    let mut cluster = roll_back_one_write().await;
    cluster.start([1, 2]);
    assert_refused(&cluster, 2, "is an old copy").await;

    // It stays refused, although node 3 would accept it.
    cluster.stop([1, 2]);
    assert!(matches!(cluster.try_start(2, |_| {}), Err(StartError::DataLost(_))));
}

/// This is the limit of the check. To nodes 2 and 3, everything looks as if the write had never
/// been made.
#[tokio::test]
async fn an_old_copy_goes_unnoticed_while_every_witness_is_down() {
    let mut cluster = roll_back_one_write().await;
    cluster.start([2, 3]);
    assert_eq!(cluster.read(3).await, ["kept"]);
    cluster.start([1]);
    assert_refused(&cluster, 2, "is an old copy").await;
}

#[tokio::test]
async fn a_folder_that_was_moved_while_its_node_was_stopped_is_accepted() {
    let mut cluster = Cluster::new().await;
    cluster.write(2, "a").await;
    cluster.stop([2]);
    let copy = back_up(&cluster, 2);
    cluster.write(1, "b").await;
    put_back(&cluster, 2, &copy);
    cluster.start([2]);
    cluster.settle().await;
    assert_eq!(cluster.read(2).await, ["a", "b"]);
}

#[tokio::test]
async fn a_node_that_lost_its_log_does_not_vote_until_it_has_left_and_rejoined() {
    let mut cluster = Cluster::new().await;
    cluster.stop([3]);
    cluster.write(1, "a").await;
    cluster.stop([1, 2]);
    fs::remove_dir_all(cluster.folder(2).join("log")).unwrap();
    let without_repair = cluster.try_start(2, |options| options.repair = false);
    assert!(matches!(without_repair, Err(StartError::DataLost(_))));

    cluster.start([2, 3]);
    // Node 3 lacks the write, and would win an election within this time.
    let read = timeout(6 * BRIEFLY, cluster.node(3).read_barrier()).await;
    assert!(read.is_err(), "node 2 has voted");
    cluster.start([1]);
    assert_eq!(cluster.read(2).await, ["a"]);
    cluster.await_voters(2, &[1, 2, 3]).await;

    // It is a full member again, also after a restart.
    cluster.stop([2, 3]);
    cluster.start([2]);
    assert_eq!(cluster.read(2).await, ["a"]);
}

#[tokio::test]
async fn a_folder_that_does_not_match_the_options_is_not_used() {
    let mut cluster = Cluster::stopped(|_| {}).await;
    let assert_fails = |result: Result<(), StartError>, expected: &str| {
        let error = result.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    };
    cluster.start([1]);
    assert_fails(cluster.try_start(1, |_| {}), "in use");
    cluster.stop([1]);

    let folder = cluster.folder(1);
    assert_fails(
        cluster.try_start(2, |options| options.folder.clone_from(&folder)),
        "belongs to node 1",
    );
    let fewer = cluster.try_start(1, |options| drop(options.founders.remove(&3)));
    assert_fails(fewer, "other founders");
    let restore = cluster.try_start(1, |options| options.initial_snapshot = Some(vec![0; 4]));
    assert_fails(restore, "is not empty");

    let file = folder.join("identity");
    let mut bytes = fs::read(&file).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(&file, bytes).unwrap();
    assert_fails(cluster.try_start(1, |_| {}), "damaged");
    fs::remove_file(&file).unwrap();
    assert_fails(cluster.try_start(1, |_| {}), "no identity file");
}
