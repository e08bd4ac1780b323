//! The background tasks of a service. They run on the network thread, and end with it.

use std::sync::Arc;
use std::time::Duration;

use borsh::from_slice;
use tokio::select;
use tokio::sync::{Notify, mpsc};
use tokio::task::spawn_blocking;
use tokio::time::{Interval, MissedTickBehavior, interval, timeout};

use super::directory::{Directory, Edit, Listing};
use super::error::StopReason;
use super::format::{Command, RequestId, serialize};
use super::router::{Leadership, PeerRequest, Router};
use crate::identity::Repair;
use crate::membership::Change;
use crate::net::IncomingCall;
use crate::node::Status;
use crate::rules::RoleName;
use crate::traits::Machine;
use crate::types::NodeId;

/// How often the peers' progress is written to the identity file.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);
/// How often the leader compares Raft's membership with the directory.
const MEMBERSHIP_INTERVAL: Duration = Duration::from_millis(50);
const REPAIR_INTERVAL: Duration = Duration::from_millis(200);
/// A learner becomes a voter when it lacks fewer entries than this.
const PROMOTION_LAG: u64 = 1000;

/// Runs all background tasks until the node stops, and then publishes why it has stopped.
pub(super) async fn run<M: Machine>(router: Arc<Router<M>>, calls: mpsc::Receiver<IncomingCall>) {
    let housekeeping = async {
        tokio::join!(
            answer_calls(&router, calls),
            catch_up(&router),
            connect_to_members(&router),
            change_membership(&router),
            repair(&router),
            save_regularly(&router),
            stop_if_refused(&router),
        )
    };
    select! {
        () = publish_leadership(&router) => {}
        _ = housekeeping => {}
    }
    let disk_error = router.node.failure().map(|error| format!("the disk failed: {error}"));
    let other = StopReason::Failed(disk_error.unwrap_or_else(|| "a thread panicked".to_owned()));
    router.stop(router.outputs.panic.get().unwrap_or(&other));
    router.leadership.send_modify(|leadership| leadership.leader = None);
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

/// Answers the requests of other nodes, each in a task of its own.
async fn answer_calls<M: Machine>(
    router: &Arc<Router<M>>,
    mut calls: mpsc::Receiver<IncomingCall>,
) {
    while let Some(call) = calls.recv().await {
        let Ok(request) = from_slice(&call.request) else { continue };
        let router = Arc::clone(router);
        tokio::spawn(async move {
            let response = timeout(router.request_timeout, router.handle(call.from, request)).await;
            if let Ok(response) = response {
                call.respond(serialize(&response));
            }
        });
    }
}

/// Repeats a read barrier until one succeeds, which marks the node as caught up. A restarted node
/// has its log, but must learn from the leader how much of it is committed.
async fn catch_up<M: Machine>(router: &Router<M>) {
    while router.read_barrier().await.is_err() {}
    tracing::info!(node = router.id, "caught up with the leader");
}

/// Keeps the wire's peers, and the addresses in the identity file, equal to the directory.
async fn connect_to_members<M: Machine>(router: &Router<M>) {
    let mut directories = router.outputs.directory.subscribe();
    let mut has_caught_up = router.has_caught_up.subscribe();
    loop {
        // Until the node has caught up, the directory may be older than the addresses it knows.
        let is_current = *has_caught_up.borrow_and_update();
        let directory = directories.borrow_and_update().clone();
        let addresses = router.identity.with(|record| {
            if is_current {
                record.addresses.clear();
            }
            for (id, listing) in directory.members {
                record.addresses.entry(id).or_insert(listing.address);
            }
            record.addresses.clone()
        });
        for id in router.wire.peers().into_keys().filter(|id| !addresses.contains_key(id)) {
            router.wire.disconnect(id);
        }
        for (id, address) in addresses {
            router.wire.connect(id, address);
        }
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

/// After its log was replaced, the node asks a peer to remove it, and then to add it again.
async fn repair<M: Machine>(router: &Router<M>) {
    let mut ticks = every(REPAIR_INTERVAL);
    while let Some(step) = router.identity.with(|record| record.repair) {
        ticks.tick().await;
        let address = router.identity.with(|record| record.addresses.get(&router.id).cloned());
        let Some(address) = address else { return };
        let (request, next_step) = match step {
            Repair::Leave => (PeerRequest::Leave, Some(Repair::Join)),
            Repair::Join => (PeerRequest::Join { address }, None),
        };
        for peer in router.wire.peers().into_keys() {
            let response = timeout(router.request_timeout, router.call_peer(peer, &request)).await;
            if let Ok(Ok(_)) = response {
                tracing::info!(node = router.id, ?step, "finished a step of the repair");
                router.identity.with(|record| record.repair = next_step);
                save_identity(router).await;
                break;
            }
        }
    }
}

async fn save_regularly<M: Machine>(router: &Router<M>) {
    let mut ticks = every(SAVE_INTERVAL);
    loop {
        ticks.tick().await;
        save_identity(router).await;
    }
}

async fn stop_if_refused<M: Machine>(router: &Router<M>) {
    let refusal = router.identity.refusal().await;
    save_identity(router).await;
    router.stop(&StopReason::Refused(refusal));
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
