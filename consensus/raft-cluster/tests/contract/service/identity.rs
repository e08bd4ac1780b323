//! Nodes that return without data that they had acknowledged, and nodes that do not belong.

use std::fs;

use raft_cluster::NodeId;
use raft_cluster::service::{Error, StartError, StopReason};
use tokio::time::timeout;

use crate::service::cluster::Cluster;
use crate::service::{BRIEFLY, until, within};

async fn assert_refused(cluster: &Cluster, id: NodeId, expected: &str) {
    let reason = within(cluster.node(id).stopped()).await;
    assert!(matches!(&reason, StopReason::Refused(text) if text.contains(expected)), "{reason}");
}

/// Waits until node `id` reports that it has no connection to `peer`, for the expected reason.
async fn await_connection_error(cluster: &Cluster, id: NodeId, peer: NodeId, expected: &str) {
    until(expected, || {
        let member = cluster.node(id).members().into_iter().find(|member| member.id == peer);
        let error = member.and_then(|member| member.connection_error);
        error.is_some_and(|error| error.contains(expected))
    })
    .await;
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
    let copy = cluster.back_up(node);
    cluster.start([node]);
    cluster.settle().await;
    cluster.stop([witness]);
    cluster.write(leader, "a").await;
    cluster.stop([leader, node]);
    cluster.put_back(node, &copy);
    for _ in 0..3 {
        cluster.start([node]);
        cluster.stop([node]);
    }

    cluster.start([node, witness]);
    assert_refused(&cluster, node, "is an old copy").await;
    cluster.start([leader]);
    assert_eq!(cluster.read(witness).await, ["a"]);
}

#[tokio::test]
async fn a_copy_of_a_running_node_is_refused_if_it_lacks_one_write() {
    let mut cluster = Cluster::new().await;
    cluster.stop([3]);
    cluster.write(2, "kept").await;
    let copy = cluster.back_up(2);
    cluster.write(1, "missing from the copy").await;
    cluster.stop([1, 2]);
    cluster.put_back(2, &copy);

    cluster.start([1, 2]);
    assert_refused(&cluster, 2, "is an old copy").await;
}

#[tokio::test]
async fn a_folder_that_was_moved_while_its_node_was_stopped_is_accepted() {
    let mut cluster = Cluster::new().await;
    cluster.write(2, "a").await;
    cluster.stop([2]);
    let copy = cluster.back_up(2);
    cluster.write(1, "b").await;
    cluster.put_back(2, &copy);
    cluster.start([2]);
    cluster.settle().await;
    assert_eq!(cluster.read(2).await, ["a", "b"]);
}

/// With an empty log, node 2 would vote for node 3, which does not know that it has been replaced.
#[tokio::test]
async fn a_node_that_lost_its_log_does_not_start() {
    let mut cluster = Cluster::new().await;
    cluster.stop([3]);
    cluster.replace(3, 4).await;
    cluster.write(1, "acknowledged").await;
    cluster.stop([2]);
    fs::remove_dir_all(cluster.folder(2).join("log")).unwrap();

    // The second attempt must not find a log that the first one has created.
    for _ in 0..2 {
        let error = cluster.try_start(2, |_| {}).unwrap_err();
        assert!(matches!(&error, StartError::DataLost(text) if text.contains("new ID")), "{error}");
    }
    assert_eq!(cluster.read(4).await, ["acknowledged"]);
}

#[tokio::test]
async fn a_removed_node_is_turned_away_and_its_id_is_never_used_again() {
    let mut cluster = Cluster::new().await;
    cluster.stop([3]);
    cluster.replace(3, 4).await;

    cluster.start([3]);
    await_connection_error(&cluster, 3, 1, "node 3 has been removed").await;
    let added = within(cluster.node(1).add_member(3, &cluster.addresses[&3])).await;
    assert_eq!(added, Err(Error::MemberRemoved));
}

#[tokio::test]
async fn a_node_of_an_earlier_cluster_on_the_same_addresses_stops_no_member() {
    let mut cluster = Cluster::new().await;
    cluster.stop([3]);
    cluster.replace(3, 4).await;
    cluster.settle().await;
    let earlier = cluster.node(1).cluster_id();
    cluster.stop([1, 2, 4]);
    for id in 1..=3 {
        fs::remove_dir_all(cluster.folder(id)).unwrap();
    }
    cluster.start(1..=3);
    cluster.settle().await;
    cluster.write(1, "new").await;

    cluster.start([4]);
    for id in [1, 2] {
        await_connection_error(&cluster, 4, id, "another cluster").await;
        assert_eq!(cluster.read(id).await, ["new"]);
        assert_ne!(cluster.node(id).cluster_id(), earlier);
    }
}

/// On the wrong folders the nodes found a second cluster, which then meets the first.
#[tokio::test]
async fn a_majority_restarts_after_all_nodes_were_started_on_wrong_folders() {
    let mut cluster = Cluster::new().await;
    cluster.write(1, "precious").await;
    cluster.stop(1..=3);
    for id in 1..=3 {
        let mistyped = cluster.folder(id).with_extension("typo");
        cluster.try_start(id, |options| options.folder = mistyped).unwrap();
    }
    cluster.settle().await;

    cluster.stop([1, 2]);
    cluster.start([1, 2]);
    await_connection_error(&cluster, 1, 3, "another cluster").await;
    assert_eq!(cluster.read(1).await, ["precious"]);
    cluster.stop([3]);
    cluster.start([3]);
    assert_eq!(cluster.read(3).await, ["precious"]);
}

#[tokio::test]
async fn a_wiped_founder_is_refused_by_a_member_that_never_met_it() {
    let mut cluster = Cluster::new().await;
    cluster.stop([2]);
    cluster.add(4).await;
    within(cluster.node(4).caught_up()).await.unwrap();
    cluster.stop([1, 3]);
    fs::remove_dir_all(cluster.folder(2)).unwrap();

    cluster.start([2]);
    assert_refused(&cluster, 2, "was wiped").await;
}

/// If node 5 accepted the empty folder, it would refuse the right one afterwards.
#[tokio::test]
async fn an_added_voter_on_a_mistyped_folder_is_refused_by_a_member_that_never_met_it() {
    let mut cluster = Cluster::new().await;
    cluster.add(4).await;
    cluster.stop([4]);
    cluster.add(5).await;
    within(cluster.node(5).caught_up()).await.unwrap();
    cluster.stop([1, 2, 3]);

    let mistyped = cluster.folder(4).with_extension("typo");
    cluster.try_start(4, |options| options.folder = mistyped).unwrap();
    assert_refused(&cluster, 4, "was wiped").await;
    cluster.stop([4]);
    cluster.start([1, 4]);
    cluster.write(4, "three of five are a majority").await;
}

#[tokio::test]
async fn a_founder_may_change_its_folder_until_all_founders_have_run_together() {
    let mut cluster = Cluster::stopped(|_| {}).await;
    let mistyped = cluster.folder(2).with_extension("typo");
    cluster.start([1]);
    cluster.try_start(2, |options| options.folder = mistyped).unwrap();
    await_connection_error(&cluster, 1, 2, "all of its founders").await;
    cluster.stop([2]);
    // Node 1 forgets node 2 within this time.
    assert!(timeout(10 * BRIEFLY, cluster.node(1).caught_up()).await.is_err());

    cluster.start([3]);
    await_connection_error(&cluster, 1, 3, "all of its founders").await;
    cluster.start([2]);
    cluster.write(2, "a").await;
}

/// The last step of each write is a rename, so a crash can only leave a temporary file behind.
#[tokio::test]
async fn a_crash_while_the_identity_is_written_loses_nothing() {
    let mut cluster = Cluster::new().await;
    cluster.write(1, "a").await;
    let identity = fs::read(cluster.folder(1).join("identity")).unwrap();
    for length in [0, identity.len() / 2, identity.len()] {
        cluster.stop([1]);
        fs::write(cluster.folder(1).join("identity.new"), &identity[..length]).unwrap();
        cluster.start([1]);
        assert_eq!(cluster.read(1).await, ["a"]);
    }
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
