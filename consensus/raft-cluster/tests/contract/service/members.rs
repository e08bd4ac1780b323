//! Adding and removing members, and founding a cluster from a backup.

use std::time::Duration;

use raft_cluster::Machine;
use raft_cluster::service::Error;
use tokio::time::timeout;

use crate::service::cluster::Cluster;
use crate::service::{BRIEFLY, until, within};

/// A leader waits half of this time for a stopped voter, before it refuses a removal.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(16);

#[tokio::test]
async fn all_founders_can_be_replaced_and_the_new_members_find_each_other_after_a_restart() {
    let mut cluster = Cluster::new().await;
    cluster.write(1, "a").await;
    let [leader, follower, last] = cluster.roles().await;
    for id in [4, 5] {
        within(cluster.node(2).add_member(id, &cluster.addresses[&id])).await.unwrap();
    }
    cluster.start([4, 5]);
    cluster.await_voters(5, &[1, 2, 3, 4, 5]).await;
    assert_eq!(cluster.node(5).cluster_id(), cluster.node(1).cluster_id());

    for (asked, removed) in [(follower, follower), (4, leader), (5, last)] {
        within(cluster.node(asked).remove_member(removed)).await.unwrap();
        cluster.stop([removed]);
    }
    cluster.write(4, "b").await;

    cluster.stop([4, 5]);
    cluster.start([4, 5]);
    assert_eq!(cluster.read(5).await, ["a", "b"]);
    cluster.await_voters(5, &[4, 5]).await;
    assert_eq!(cluster.node(5).members()[0].info.as_deref(), Some("I am 4"));
}

#[tokio::test]
async fn a_new_member_has_no_vote_until_it_has_caught_up() {
    let mut cluster = Cluster::new().await;
    within(cluster.node(1).add_member(4, &cluster.addresses[&4])).await.unwrap();
    until("it is a learner", || cluster.node(1).status().unwrap().members.contains(4)).await;
    let is_promoted = until("it is a voter", || cluster.node(1).members()[3].is_voter);
    assert!(timeout(BRIEFLY, is_promoted).await.is_err(), "it is not even running");
    // Two nodes are a majority of three, but not of four.
    cluster.stop([3]);
    cluster.write(1, "a").await;
    cluster.start([4]);
    cluster.await_voters(4, &[1, 2, 3, 4]).await;
}

/// Nodes 1 and 3 would be left, and could neither write nor undo the change.
#[tokio::test]
async fn a_removal_that_would_leave_no_running_majority_is_refused() {
    let mut cluster = Cluster::with(|options| options.request_timeout = REQUEST_TIMEOUT).await;
    cluster.stop([3]);
    cluster.write(1, "a").await;
    assert_eq!(cluster.node(1).remove_member(2).await, Err(Error::NoMajorityLeft));

    cluster.write(1, "b").await;
    cluster.node(1).remove_member(3).await.unwrap();
    cluster.await_voters(1, &[1, 2]).await;
}

/// Each of the three removals would be safe alone.
#[tokio::test]
async fn concurrent_removals_leave_a_running_majority() {
    let mut cluster = Cluster::with(|options| options.request_timeout = REQUEST_TIMEOUT).await;
    cluster.add(4).await;
    cluster.add(5).await;
    cluster.stop([5]);
    cluster.write(1, "a").await;
    let node = cluster.node(1);
    let results = tokio::join!(node.remove_member(2), node.remove_member(3), node.remove_member(4));
    assert!(<[_; 3]>::from(results).contains(&Err(Error::NoMajorityLeft)), "{results:?}");
    cluster.write(1, "b").await;
}

#[tokio::test]
async fn nonsensical_changes_are_rejected() {
    let cluster = Cluster::new().await;
    let node = cluster.node(1);
    assert_eq!(node.add_member(0, "host:1").await, Err(Error::InvalidMember));
    assert_eq!(node.add_member(4, "host").await, Err(Error::InvalidMember));
    assert_eq!(within(node.add_member(2, "elsewhere:1")).await, Err(Error::MemberExists));

    // Removing a node twice is not an error, but removing the last one is.
    for id in [2, 3, 3] {
        within(node.remove_member(id)).await.unwrap();
    }
    assert_eq!(within(node.remove_member(1)).await, Err(Error::LastMember));
}

#[tokio::test]
async fn a_cluster_can_be_founded_from_a_backup() {
    let old = Cluster::new().await;
    old.write(1, "a").await;
    let serialize = within(old.node(2).read(Machine::freeze)).await.unwrap();
    let backup = serialize();
    drop(old);

    let new = Cluster::with(move |options| options.initial_snapshot = Some(backup.clone())).await;
    new.write(3, "b").await;
    assert_eq!(new.read(1).await, ["a", "b"]);
}
