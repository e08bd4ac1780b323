//! Writes and reads on any node, also while the leader fails.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use cancel_anywhere::{Checker, cancel_anywhere};
use raft_cluster::service::{Error, Options, Service};
use tempfile::TempDir;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::service::cluster::Cluster;
use crate::service::list::List;
use crate::service::{BRIEFLY, TIMEOUT, within};

/// The runtime has one thread, so the requests cannot be waiting on a thread each.
#[tokio::test]
async fn thousands_of_concurrent_writes_on_all_nodes_each_get_their_own_answer() {
    let cluster = Cluster::new().await;
    let mut writes = JoinSet::new();
    for number in 0..3000 {
        let node = Arc::clone(cluster.node(number % 3 + 1));
        writes.spawn(async move { (number, node.propose(number.to_string().as_bytes()).await) });
    }
    let answers = within(writes.join_all()).await;
    let items = cluster.read(1).await;
    assert_eq!(items.len(), 3000);
    for (number, length) in answers {
        assert_eq!(items[length.unwrap() - 1], number.to_string());
    }
}

#[tokio::test]
async fn a_read_on_a_lagging_follower_waits_for_acknowledged_writes() {
    let cluster = Cluster::new().await;
    let [leader, follower, _] = cluster.roles().await;
    let closed = cluster.machines[&follower].apply_gate.close();
    cluster.write(leader, "a").await;
    let mut barrier = pin!(cluster.node(follower).read_barrier());
    assert!(timeout(BRIEFLY, &mut barrier).await.is_err(), "it has not applied the write");
    drop(closed);
    within(barrier).await.unwrap();
    assert_eq!(cluster.read(follower).await, ["a"]);
}

#[tokio::test]
async fn requests_to_a_silent_leader_go_to_its_successor() {
    let cluster = Cluster::new().await;
    let [leader, follower, _] = cluster.roles().await;
    cluster.write(leader, "a").await;
    cluster.links.isolate(leader);
    let (items, ()) = tokio::join!(cluster.read(follower), cluster.write(follower, "b"));
    assert_eq!(items[0], "a");

    // The old leader must not answer from its own state, and the forwarded write now reaches it.
    assert!(timeout(BRIEFLY, cluster.node(leader).read_barrier()).await.is_err());
    cluster.links.heal();
    assert_eq!(cluster.read(leader).await, ["a", "b"]);
}

/// The connection stays healthy here, so only the change of leader can trigger the retry.
#[tokio::test]
async fn an_unanswered_call_is_repeated_when_the_leader_changes() {
    let (sender, mut calls) = mpsc::channel(16);
    let cluster = Cluster::with(move |options| options.calls = Some(sender.clone())).await;
    let [leader, caller, successor] = cluster.roles().await;
    let node = Arc::clone(cluster.node(caller));
    let response = tokio::spawn(async move { node.call_leader(b"ping").await });
    let _unanswered = within(calls.recv()).await.unwrap();

    // This fails only if the leader has changed already.
    let _ = cluster.node(leader).transfer_leadership(successor);
    tokio::spawn(async move {
        while let Some(call) = calls.recv().await {
            assert_eq!(call.request, b"ping");
            call.respond(b"pong".to_vec());
        }
    });
    assert_eq!(within(response).await.unwrap().unwrap(), b"pong");
}

/// Has a follower forward "once" to a leader that it cannot hear, and waits until that is committed.
/// Then `more` is written, and the leader is stopped. Returns the follower and its request.
async fn forward_and_lose_the_leader(
    cluster: &mut Cluster,
    more: usize,
) -> (u64, tokio::task::JoinHandle<Result<usize, Error>>) {
    let [leader, follower, other] = cluster.roles().await;
    cluster.links.block(leader, follower);
    let node = Arc::clone(cluster.node(follower));
    let request = tokio::spawn(async move { node.propose(b"once").await });
    // If the follower gave up on the leader before it forwarded, the write waits for the next one.
    let _ = timeout(BRIEFLY, async { while cluster.read(other).await.is_empty() {} }).await;
    for _ in 0..more {
        cluster.write(other, "more").await;
    }
    cluster.stop([leader]);
    (follower, request)
}

#[tokio::test]
async fn a_write_that_the_lost_leader_committed_is_not_repeated() {
    let mut cluster = Cluster::new().await;
    let (follower, request) = forward_and_lose_the_leader(&mut cluster, 0).await;
    assert_eq!(within(request).await.unwrap(), Ok(1));
    assert_eq!(cluster.read(follower).await, ["once"]);
}

#[tokio::test]
async fn a_write_that_may_be_in_a_snapshot_is_not_repeated() {
    let mut cluster = Cluster::with(|options| options.raft.snapshot_after = 500).await;
    let (follower, request) = forward_and_lose_the_leader(&mut cluster, 40).await;
    within(cluster.node(follower).read_barrier()).await.unwrap();
    cluster.write(follower, "last").await;
    cluster.write(follower, "last").await;
    let items = cluster.read(follower).await;
    assert_eq!(items.iter().filter(|item| *item == "once").count(), 1);
    cluster.node(follower).shutdown().await;
    assert!(matches!(within(request).await.unwrap(), Ok(_) | Err(Error::Unknown)));
}

#[tokio::test]
async fn errors_tell_a_failed_write_from_an_unknown_outcome() {
    let mut cluster = Cluster::stopped(|options| {
        options.request_timeout = Duration::from_secs(1);
        options.raft.uncommitted = 1000;
    })
    .await;
    cluster.start([1]);
    assert_eq!(cluster.node(1).propose(b"never").await, Err(Error::NoLeader));

    cluster.start([2, 3]);
    cluster.settle().await;
    let [leader, follower, _] = cluster.roles().await;
    assert_eq!(cluster.node(follower).propose(&[0; 1001]).await, Err(Error::TooLarge));
    // The leader appends the command, but cannot apply it in time.
    let closed = cluster.machines[&leader].apply_gate.close();
    assert_eq!(cluster.node(leader).propose(b"late").await, Err(Error::Unknown));
    drop(closed);
    cluster.node(leader).shutdown().await;
    assert_eq!(cluster.node(leader).propose(b"never").await, Err(Error::Stopped));

    let read = || cluster.node(follower).read(|list| list.items.clone());
    let items = within(async {
        loop {
            if let Ok(items) = read().await {
                return items;
            }
        }
    });
    assert_eq!(items.await, ["late"]);
}

#[tokio::test]
async fn a_change_of_leader_is_announced_and_fences_the_old_one() {
    let cluster = Cluster::new().await;
    let [leader, follower, _] = cluster.roles().await;
    let mut leadership = cluster.node(follower).leadership();
    let old_term = leadership.borrow().term;
    cluster.links.isolate(leader);
    let new = leadership.wait_for(|current| current.leader.is_some_and(|id| id != leader));
    let new = *within(new).await.unwrap();
    assert!(new.term > old_term);
    let old = cluster.node(leader);
    assert_eq!(within(old.confirm_leadership()).await, Err(Error::NotLeader));
    assert_eq!(within(old.propose_as_leader(old_term, b"stale")).await, Err(Error::NotLeader));

    let successor = cluster.node(new.leader.unwrap());
    for wrong_term in [old_term, new.term + 100] {
        let result = within(successor.propose_as_leader(wrong_term, b"stale")).await;
        assert_eq!(result, Err(Error::NotLeader));
    }
    assert!(cluster.read(follower).await.is_empty());
}

#[tokio::test]
async fn a_restarted_node_waits_for_a_majority_before_it_has_caught_up() {
    let mut cluster = Cluster::new().await;
    cluster.write(1, "a").await;
    cluster.stop(1..=3);
    cluster.start([1]);
    let node = Arc::clone(cluster.node(1));
    let mut caught_up = pin!(node.caught_up());
    assert!(timeout(BRIEFLY, &mut caught_up).await.is_err(), "its list is still empty");
    assert!(!node.has_caught_up());
    let last_before_restart = node.status().unwrap().last.index;
    cluster.start([2]);
    within(caught_up).await.unwrap();
    assert!(node.has_caught_up());
    assert!(node.status().unwrap().commit >= last_before_restart);
}

/// Starts a cluster of one, which echoes calls.
fn single_node(folder: &TempDir) -> Service<List> {
    let mut options = Options::new(1, folder.path(), ([127, 0, 0, 1], 0).into());
    options.founders.insert(1, "127.0.0.1:1".to_owned());
    options.raft.election = Duration::from_millis(10);
    options.raft.heartbeat = Duration::from_millis(5);
    options.request_timeout = TIMEOUT;
    let (sender, mut calls) = mpsc::channel(1);
    options.calls = Some(sender);
    std::thread::spawn(move || {
        while let Some(call) = calls.blocking_recv() {
            let echo = call.request.clone();
            call.respond(echo);
        }
    });
    Service::start(options, List::default()).unwrap()
}

#[test]
fn cancelled_calls_and_additions_of_members_can_be_repeated() {
    Checker::new().real_clock().holds(async || {
        let folder = TempDir::new().unwrap();
        let node = single_node(&folder);

        cancel_anywhere(node.read_barrier()).await.transpose().unwrap();
        cancel_anywhere(node.call_leader(b"first")).await.transpose().unwrap();
        assert_eq!(node.call_leader(b"second").await.unwrap(), b"second");

        cancel_anywhere(node.add_member(2, "127.0.0.1:1")).await.transpose().unwrap();
        node.add_member(2, "127.0.0.1:1").await.unwrap();
        assert_eq!(node.members().len(), 2);
    });
}

#[test]
fn cancelled_requests_affect_no_others_and_apply_at_most_once() {
    Checker::new().real_clock().holds(async || {
        let folder = TempDir::new().unwrap();
        let node = single_node(&folder);

        cancel_anywhere(node.caught_up()).await.transpose().unwrap();
        let first = cancel_anywhere(node.propose(b"first")).await.transpose().unwrap();
        cancel_anywhere(node.read(|_| ())).await.transpose().unwrap();
        let length = node.propose(b"second").await.unwrap();
        cancel_anywhere(node.confirm_leadership()).await.transpose().unwrap();
        let items = node.read(|list| list.items.clone()).await.unwrap();
        assert_eq!(items.len(), length);
        assert!(
            items == ["first", "second"] || first.is_none() && items == ["second"],
            "{items:?}"
        );

        cancel_anywhere(node.shutdown()).await;
    });
}
