//! The background tasks of a service. They run on the network thread, and end with it.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::select;
use tokio::sync::Notify;
use tokio::task::spawn_blocking;
use tokio::time::{Interval, MissedTickBehavior, interval};

use super::directory::{Directory, Edit, Listing};
use super::error::StopReason;
use super::format::{Command, RequestId};
use super::router::{Leadership, Router};
use crate::error::Contradiction;
use crate::membership::Change;
use crate::node::Status;
use crate::rules::RoleName;
use crate::traits::Machine;
use crate::types::NodeId;

/// How often the peers' progress is written to the identity file.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);
/// How often the leader compares Raft's membership with the directory.
const MEMBERSHIP_INTERVAL: Duration = Duration::from_millis(50);
/// A learner becomes a voter when it lacks fewer entries than this.
const PROMOTION_LAG: u64 = 1000;

/// Runs all background tasks until the node stops, and then publishes why it has stopped.
/// `stored_addresses` are those in the log at the start.
pub(super) async fn run<M: Machine>(
    router: Arc<Router<M>>,
    stored_addresses: BTreeMap<NodeId, String>,
) {
    let housekeeping = async {
        tokio::join!(
            catch_up(&router),
            connect_to_members(&router, stored_addresses),
            change_membership(&router),
            save_regularly(&router),
        )
    };
    select! {
        () = publish_leadership(&router) => {}
        _ = housekeeping => {}
    }
    // The process may exit as soon as it sees the reason.
    save_identity(&router).await;
    let reason = router.outputs.panic.get().cloned();
    router.stop(&reason.unwrap_or_else(|| describe_failure(router.node.failure())));
    router.leadership.send_modify(|leadership| leadership.leader = None);
}

fn describe_failure(failure: Option<&io::Error>) -> StopReason {
    let Some(error) = failure else { return StopReason::Failed("a thread panicked".into()) };
    match error.get_ref() {
        Some(cause) if cause.is::<Contradiction>() => StopReason::Contradicted,
        _ => StopReason::Failed(format!("the disk failed: {error}")),
    }
}

/// Publishes each change of the leader or the term. Returns when the node has stopped.
async fn publish_leadership<M: Machine>(router: &Router<M>) {
    let changed = Arc::new(Notify::new());
    let notifier = Arc::clone(&changed);
    router.node.on_change(move || notifier.notify_one());
    while let Some(status) = router.node.status() {
        // A node that is not a member gets no entries, so it cannot serve requests.
        let is_member = status.members.contains(router.id);
        let current = Leadership { term: status.term, leader: status.leader.filter(|_| is_member) };
        if *router.leadership.borrow() != current {
            router.leadership.send_replace(current);
        }
        changed.notified().await;
    }
}

/// Repeats a read barrier until one succeeds, which marks the node as caught up. A restarted node
/// has its log, but must learn from the leader how much of it is committed.
async fn catch_up<M: Machine>(router: &Router<M>) {
    while router.read_barrier().await.is_err() {}
    tracing::info!(node = router.id, "caught up with the leader");
}

/// Keeps the wire connected to the members in the directory, and away from the removed nodes.
async fn connect_to_members<M: Machine>(
    router: &Router<M>,
    mut stored_addresses: BTreeMap<NodeId, String>,
) {
    let mut directories = router.outputs.directory.subscribe();
    let mut has_caught_up = router.has_caught_up.subscribe();
    loop {
        // Until the node has caught up, its log may have addresses that the directory lacks.
        if *has_caught_up.borrow_and_update() {
            stored_addresses.clear();
        }
        let directory = directories.borrow_and_update().clone();
        router.identity.with(|record| record.removed.extend(&directory.removed));
        let mut addresses = stored_addresses.clone();
        addresses.extend(directory.addresses());
        addresses.retain(|id, _| !directory.removed.contains(id));
        router.wire.set_peers(&addresses);
        select! {
            _ = directories.changed() => {}
            _ = has_caught_up.changed() => {}
        }
    }
}

/// While this node leads, changes Raft's membership until it matches the directory.
async fn change_membership<M: Machine>(router: &Router<M>) {
    let mut ticks = every(MEMBERSHIP_INTERVAL);
    loop {
        ticks.tick().await;
        let Some(status) = router.node.status() else { return };
        // The directory is current only once the leader has applied an entry of its own term.
        let applied_term = router.outputs.applied.borrow().term;
        if status.role == RoleName::Leader && applied_term == status.term {
            let directory = router.outputs.directory.borrow().clone();
            take_membership_steps(router, &status, &directory);
        }
    }
}

/// Proposes the next step for each member whose role in Raft differs from its listing. Raft accepts
/// one change at a time, so errors are ignored, and those steps are tried again on the next tick.
fn take_membership_steps<M: Machine>(router: &Router<M>, status: &Status, directory: &Directory) {
    for (&id, listing) in &directory.members {
        if listing.is_leaving && is_gone(router, status, id) {
            let entry = Command::Directory(Edit::Forget(id)).encode(RequestId::default());
            let _ = router.node.append(status.term, entry.into());
        } else if let Some(change) = next_change(status, id, listing) {
            let begun = router.node.begin_change(status.term, change);
            if begun.is_ok() {
                tracing::info!(node = router.id, ?change, "changing the membership");
            }
        }
    }
}

/// Returns whether Raft has removed another node, and has told it so or given up on that.
fn is_gone<M: Machine>(router: &Router<M>, status: &Status, id: NodeId) -> bool {
    id != router.id && !status.members.contains(id) && !status.matched.contains_key(&id)
}

/// Returns the change that brings a node's role in Raft closer to its listing, if one is due.
fn next_change(status: &Status, id: NodeId, listing: &Listing) -> Option<Change> {
    let is_member = status.members.contains(id);
    if listing.is_leaving {
        is_member.then_some(Change::Remove(id))
    } else if is_member {
        is_ready_to_vote(status, id).then_some(Change::Voter(id))
    } else {
        Some(Change::Learner(id))
    }
}

/// Returns whether a node is a learner that has almost caught up with the leader's log.
fn is_ready_to_vote(status: &Status, id: NodeId) -> bool {
    let Some(&matched) = status.matched.get(&id) else { return false };
    let is_close = matched > 0 && matched + PROMOTION_LAG > status.last.index;
    is_close && !status.members.is_voter(id)
}

async fn save_regularly<M: Machine>(router: &Router<M>) {
    let mut ticks = every(SAVE_INTERVAL);
    loop {
        ticks.tick().await;
        save_identity(router).await;
    }
}

pub(super) async fn save_identity<M: Machine>(router: &Router<M>) {
    let identity = Arc::clone(&router.identity);
    if let Ok(Err(error)) = spawn_blocking(move || identity.save()).await {
        tracing::warn!(node = router.id, %error, "cannot write the identity file");
    }
}

fn every(period: Duration) -> Interval {
    let mut ticks = interval(period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}
