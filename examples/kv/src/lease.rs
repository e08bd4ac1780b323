//! Leases: keys that are deleted when their owner stops renewing them.
//!
//! The store has no clock, because the nodes would disagree about the time. Only the leader keeps
//! deadlines, in one task, and it ends a lease by proposing a command. Renewals bypass the log.
//!
//! A client that renews a lease must be able to rely on the whole TTL, counted from when it sent
//! the request. Two rules ensure that: a new leader gives every lease its full TTL again, and a
//! leader confirms with a majority that it still leads before it renews a lease.

use std::collections::HashMap;
use std::pin::pin;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{Fuse, FusedFuture as _, join_all};
use prost::Message as _;
use raft_cluster::Term;
use raft_cluster::service::Call;
use tokio::select;
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval};

use crate::error::Error;
use crate::node::Node;
use crate::proto::etcd::LeaseTimeToLiveResponse;
use crate::proto::internal::command::Operation;
use crate::proto::internal::{Command, Expire, LeaseCall};
use crate::store::{Lease, Store};

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The number of calls that share one confirmation, and of leases that expire in one check.
pub(crate) const BATCH: usize = 1024;
/// The TTL that etcd's API reports for a lease that has ended or never existed.
pub(crate) const ENDED: i64 = -1;

/// Renews a lease or reads its TTL, on any node. The TTL is [`ENDED`] if the lease has ended.
pub(crate) async fn ask_leader(
    node: &Node,
    call: LeaseCall,
) -> Result<LeaseTimeToLiveResponse, Error> {
    let reply = node.raft.call_leader(&call.encode_to_vec()).await?;
    // A reply that cannot be decoded leaves the outcome unknown, just like one that never arrives.
    let response = LeaseTimeToLiveResponse::decode(&reply[..]).map_err(|_| Error::TimedOut)?;
    // The revision is the leader's, but the rest of the header must describe this node.
    let revision = response.header.unwrap_or_default().revision;
    Ok(LeaseTimeToLiveResponse { header: Some(node.header(revision)), ..response })
}

/// Answers calls and expires leases. It runs on every node, but has work to do only on the leader.
///
/// Calls are answered while expirations are being committed, so a slow commit does not make a
/// renewal miss its deadline. That is safe because a lease whose deadline has passed is never
/// renewed. The next check waits until those proposals are done, so that they do not pile up.
pub(crate) async fn run_clock(node: &Node, mut calls: mpsc::Receiver<Call>) {
    let mut clock = Clock::default();
    let mut timer = interval(CHECK_INTERVAL);
    timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // The proposals of the last check. A `Fuse` that has terminated stays pending when it is polled.
    let mut proposals = pin!(Fuse::terminated());
    loop {
        let mut batch = Vec::new();
        select! {
            // `recv_many` returns 0 if the channel is closed. The pattern then disables this branch,
            // so that the loop does not spin.
            1.. = calls.recv_many(&mut batch, BATCH) => clock.answer(node, batch).await,
            _ = timer.tick(), if proposals.is_terminated() => {
                let commands = clock.expirations(node);
                proposals.set(propose_all(node, clock.term, commands).fuse());
            }
            () = &mut proposals => {}
        }
    }
}

/// Proposes the commands as the leader of `term`, and waits for their outcomes.
async fn propose_all(node: &Node, term: Term, commands: Vec<Vec<u8>>) {
    // These are not forwarded if this node has been deposed. The next check repeats any that fail.
    let proposals = commands.iter().map(|command| node.raft.propose_as_leader(term, command));
    join_all(proposals).await;
}

/// The leader's record of when each lease runs out.
#[derive(Default)]
struct Clock {
    /// The deadlines count only in this term: in any other, another leader may have renewed them.
    term: Term,
    /// By the serial number of the lease.
    deadlines: HashMap<u64, Instant>,
}

impl Clock {
    /// Answers a batch of calls, once a majority has confirmed that this node still leads.
    async fn answer(&mut self, node: &Node, calls: Vec<Call>) {
        // A call that is dropped is sent again, to the new leader.
        let Ok(term) = node.raft.confirm_leadership().await else { return };
        self.reset_if_new_term(term);

        let store = node.store();
        for call in calls {
            let Ok(request) = LeaseCall::decode(&call.request[..]) else { continue };
            let mut response = self.renew_or_read(&store, request);
            response.id = request.id;
            response.header = Some(node.header(store.revision()));
            call.respond(response.encode_to_vec());
        }
    }

    /// Renews a lease if the call asks for that, and reports the time that it has left.
    fn renew_or_read(&mut self, store: &Store, call: LeaseCall) -> LeaseTimeToLiveResponse {
        let ended = LeaseTimeToLiveResponse { ttl: ENDED, ..LeaseTimeToLiveResponse::default() };
        let Some(lease) = store.leases().get(&call.id) else { return ended };
        let now = Instant::now();
        let deadline = self.deadline(lease, now);
        if *deadline <= now {
            // The command that ends it may already be in the log, so it must not be renewed.
            return ended;
        }
        if call.renew {
            *deadline = now + ttl(lease);
        }
        LeaseTimeToLiveResponse {
            ttl: (*deadline - now).as_secs().cast_signed(),
            granted_ttl: lease.ttl,
            ..LeaseTimeToLiveResponse::default()
        }
    }

    /// Returns the commands that end overdue leases, or none if this node does not lead.
    fn expirations(&mut self, node: &Node) -> Vec<Vec<u8>> {
        let leadership = *node.raft.leadership().borrow();
        if leadership.leader != Some(node.raft.id()) {
            return Vec::new();
        }
        self.reset_if_new_term(leadership.term);
        self.check_deadlines(&node.store())
    }

    /// Returns the encoded commands that end up to [`BATCH`] overdue leases.
    ///
    /// Afterwards the clock has a deadline for each lease in `store`, and for no other.
    fn check_deadlines(&mut self, store: &Store) -> Vec<Vec<u8>> {
        let now = Instant::now();
        let mut live = HashMap::new();
        let mut commands = Vec::new();
        for (id, lease) in store.leases() {
            let deadline = *self.deadline(lease, now);
            live.insert(lease.serial, deadline);
            if deadline <= now && commands.len() < BATCH {
                let expire = Operation::Expire(Expire { lease: *id, serial: lease.serial });
                commands.push(Command { operation: Some(expire) }.encode_to_vec());
            }
        }
        self.deadlines = live;
        commands
    }

    /// Forgets all deadlines when a new term has begun, which gives every lease its full TTL again.
    ///
    /// Another node may have led in between and renewed leases. Renewals are not in the log, so
    /// keeping an old deadline could end a lease that its client still relies on.
    fn reset_if_new_term(&mut self, term: Term) {
        if term > self.term {
            *self = Self { term, deadlines: HashMap::new() };
        }
    }

    /// A lease starts to count down when the leader first sees it.
    fn deadline(&mut self, lease: &Lease, now: Instant) -> &mut Instant {
        self.deadlines.entry(lease.serial).or_insert_with(|| now + ttl(lease))
    }
}

fn ttl(lease: &Lease) -> Duration {
    Duration::from_secs(lease.ttl.unsigned_abs())
}
