//! Leases: keys that are deleted when their owner stops renewing them.
//!
//! The store has no clock, because the nodes would disagree about the time. Only the leader keeps
//! deadlines, in one task, and it ends a lease by proposing a command. Renewals bypass the log.
//!
//! A client that renews a lease must be able to rely on the whole TTL, counted from when it sent
//! the request. Two rules ensure that: a new leader gives every lease its full TTL again, and a
//! leader confirms with a majority that it still leads before it renews a lease.

use std::collections::HashMap;
use std::time::Duration;

use futures_util::future::join_all;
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

/// Renews a lease or reads its TTL, on any node. The TTL is -1 if the lease has ended.
pub(crate) async fn ask_leader(
    node: &Node,
    call: LeaseCall,
) -> Result<LeaseTimeToLiveResponse, Error> {
    let reply = node.raft.call_leader(&call.encode_to_vec()).await?;
    let response = LeaseTimeToLiveResponse::decode(&reply[..]).map_err(|_| Error::TimedOut)?;
    let revision = response.header.unwrap_or_default().revision;
    Ok(LeaseTimeToLiveResponse { header: Some(node.header(revision)), ..response })
}

/// Runs on every node, and has work to do only while the node is the leader.
pub(crate) async fn run_clock(node: &Node, mut calls: mpsc::Receiver<Call>) {
    let mut clock = Clock::default();
    let mut timer = interval(CHECK_INTERVAL);
    timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let mut batch = Vec::new();
        select! {
            1.. = calls.recv_many(&mut batch, BATCH) => clock.answer(node, batch).await,
            _ = timer.tick() => clock.expire_leases(node).await,
        }
    }
}

#[derive(Default)]
struct Clock {
    /// The deadlines count only in this term: in any other, another leader may have renewed them.
    term: Term,
    /// By the serial number of the lease.
    deadlines: HashMap<u64, Instant>,
}

impl Clock {
    async fn answer(&mut self, node: &Node, calls: Vec<Call>) {
        // A call that is dropped is sent again, to the new leader.
        let Ok(term) = node.raft.confirm_leadership().await else { return };
        self.enter(term);
        let store = node.store();
        for call in calls {
            let Ok(request) = LeaseCall::decode(&call.request[..]) else { continue };
            let ended = LeaseTimeToLiveResponse { ttl: -1, ..LeaseTimeToLiveResponse::default() };
            let mut response = self.time_to_live(&store, request).unwrap_or(ended);
            response.id = request.id;
            response.header = Some(node.header(store.revision()));
            call.respond(response.encode_to_vec());
        }
    }

    fn time_to_live(&mut self, store: &Store, call: LeaseCall) -> Option<LeaseTimeToLiveResponse> {
        let lease = store.leases().get(&call.id)?;
        let now = Instant::now();
        let deadline = self.deadline(lease, now);
        if *deadline <= now {
            // The command that ends it may already be in the log.
            return None;
        }
        if call.renew {
            *deadline = now + ttl(lease);
        }
        Some(LeaseTimeToLiveResponse {
            ttl: (*deadline - now).as_secs().cast_signed(),
            granted_ttl: lease.ttl,
            ..LeaseTimeToLiveResponse::default()
        })
    }

    async fn expire_leases(&mut self, node: &Node) {
        let leadership = *node.raft.leadership().borrow();
        if leadership.leader != Some(node.raft.id()) {
            return;
        }
        self.enter(leadership.term);
        let now = Instant::now();
        let mut live = HashMap::new();
        let mut commands = Vec::new();
        for (id, lease) in node.store().leases() {
            let deadline = *self.deadline(lease, now);
            live.insert(lease.serial, deadline);
            if deadline <= now && commands.len() < BATCH {
                let expire = Operation::Expire(Expire { lease: *id, serial: lease.serial });
                commands.push(Command { operation: Some(expire) }.encode_to_vec());
            }
        }
        self.deadlines = live;
        // These are not forwarded if this node has been deposed. The next check repeats any that fail.
        let term = self.term;
        join_all(commands.iter().map(|command| node.raft.propose_as_leader(term, command))).await;
    }

    fn enter(&mut self, term: Term) {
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
