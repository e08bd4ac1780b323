//! A replicated service: you supply the state machine, and this module runs everything around it.
//!
//! [`Service`] combines a [`Node`], its [log](crate::disk) and a TCP network. It adds
//! async requests on any node (`router.rs`, `waiters.rs`), a replicated list of members and their
//! addresses (`directory.rs`, `tasks.rs`), and a data folder that is refused if it has lost data
//! (`storage.rs`, `identity.rs`).
//!
//! The async methods need a tokio runtime with timers enabled. A waiting request takes no thread.

mod applied;
mod directory;
mod error;
mod export;
mod format;
mod options;
mod replica;
mod router;
mod storage;
mod tasks;
mod waiters;

use std::fmt;
use std::net::{SocketAddr, TcpListener};
use std::panic::{self, AssertUnwindSafe};
use std::sync::Arc;
use std::time::Duration;

use tokio::select;
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;

use crate::net::{NetworkThread, Wire};
use crate::node::{Node, Status};
use crate::traits::Machine;
use crate::types::{NodeId, Term};
use format::{Command, History};
use replica::{Outputs, Replica};
use router::{PeerRequest, PeerResponse, Router};
use storage::{FolderGuard, Storage, addresses_in};

pub use crate::net::Tls;
pub use error::{Error, StartError, StopReason};
pub use export::export;
pub use options::{Call, Options};
pub use router::Leadership;

/// How long [`Service::shutdown`] waits for another node to take over.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(1);
/// Each election raises the term by a random number up to this. Nodes that run on old copies of their
/// folders could otherwise repeat a term, and then a position would no longer identify an entry.
const MAX_TERM_STEP: Term = 1_000_000;

/// One node of a replicated service. To share it between tasks, put it in an `Arc`.
///
/// Dropping it stops the node, and blocks until its threads have ended.
pub struct Service<M: Machine> {
    // The fields are dropped in this order: the background tasks, the node, and the folder.
    _network: NetworkThread,
    router: Arc<Router<M>>,
    _folder: FolderGuard,
    local_addr: SocketAddr,
}

/// A member of the cluster, as this node sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    pub id: NodeId,
    /// The `host:port` at which its peers reach it.
    pub address: String,
    /// False while a new member is still catching up.
    pub is_voter: bool,
    /// Its [`Options::info`], once it has been connected to this node.
    pub info: Option<String>,
    /// Why this node has no connection to it, if it has none.
    pub connection_error: Option<String>,
}

impl<M: Machine> Service<M> {
    /// Opens or creates the data folder, and starts the node. This blocks while it reads the log.
    ///
    /// `machine` must be in its initial state, which must be the same on all nodes.
    ///
    /// # Errors
    ///
    /// If the options are invalid or do not match the folder, the address cannot be bound, or the
    /// folder is in use, unreadable, or known to have lost data.
    pub fn start(mut options: Options, machine: M) -> Result<Self, StartError> {
        options.check()?;
        let id = options.raft.id;
        // Bind first, so that a mistyped address leaves no data folder behind.
        let address = options.listen;
        let listen_error = |error| StartError::Listen { address, error };
        let listener = TcpListener::bind(address).map_err(listen_error)?;
        let local_addr = listener.local_addr().map_err(listen_error)?;
        let Storage { guard, identity, applied, disk, stored } = Storage::open(&mut options)?;
        let addresses = addresses_in(&stored);
        let wire = Arc::new(Wire::new(id, options.info, options.tls, Arc::clone(&identity)));

        let outputs = Arc::new(Outputs::new());
        let replica = Replica {
            machine,
            skip_commands: options.skip_commands,
            history: History::default(),
            applied,
            outputs: Arc::clone(&outputs),
        };
        options.raft.max_term_step = MAX_TERM_STEP;
        let router = Arc::new(Router {
            id,
            max_request_bytes: options.raft.uncommitted,
            node: Node::start(options.raft, stored, replica, disk, Arc::clone(&wire) as _)?,
            wire: Arc::clone(&wire),
            identity,
            outputs,
            calls: options.calls,
            request_timeout: options.request_timeout,
            leadership: watch::Sender::default(),
            has_caught_up: watch::Sender::default(),
            stop_reason: watch::Sender::default(),
        });
        let tasks = tasks::run(Arc::clone(&router), addresses);
        let network = NetworkThread::start(listener, wire, &router, tasks).map_err(listen_error)?;
        Ok(Self { _network: network, router, _folder: guard, local_addr })
    }

    /// Returns the address on which this node accepts connections from its peers.
    pub fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }

    /// Returns this node's ID.
    pub fn id(&self) -> NodeId {
        self.router.id
    }

    /// Returns the cluster's ID, which is chosen at random when it is founded. It is 0 while this
    /// node is waiting for the other founders, or to be added.
    pub fn cluster_id(&self) -> u64 {
        self.router.identity.with(|record| record.cluster_id())
    }

    /// Replicates a command, and returns the machine's answer once this node has applied it.
    ///
    /// It works on any node. If the leader changes, the command is sent to the new leader as soon
    /// as it is certain that the old one did not commit it, so it is applied at most once.
    ///
    /// # Errors
    ///
    /// After [`Error::Unknown`] the command may still be applied. After any other error it will not.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future is like [`Error::Unknown`]: the command is applied once or not at all.
    pub async fn propose(&self, command: &[u8]) -> Result<M::Answer, Error> {
        self.router.propose(Command::User(command), None).await?.ok_or(Error::Unknown)
    }

    /// Like [`propose`](Self::propose), but only if this node leads in `term`.
    ///
    /// Use it for a decision that rests on a leader's local state, such as a timer that has expired.
    /// A deposed leader must not pass such a decision on to its successor.
    ///
    /// # Errors
    ///
    /// [`Error::NotLeader`] if this node does not lead in `term`, and otherwise as for `propose`.
    ///
    /// # Cancel safety
    ///
    /// The same as for `propose`.
    pub async fn propose_as_leader(&self, term: Term, command: &[u8]) -> Result<M::Answer, Error> {
        self.router.propose(Command::User(command), Some(term)).await?.ok_or(Error::Unknown)
    }

    /// Waits until this node has applied every command that was acknowledged before the call.
    ///
    /// Use it instead of [`read`](Self::read) if your machine shares its state through an `Arc`.
    ///
    /// # Errors
    ///
    /// If no leader confirms the read before the timeout, or the node stops.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn read_barrier(&self) -> Result<(), Error> {
        self.router.with_timeout(self.router.read_barrier()).await
    }

    /// Performs a linearizable read on any node: it sees every command acknowledged before the call.
    ///
    /// `read` runs on the thread that applies commands, so keep it short.
    ///
    /// # Errors
    ///
    /// If no leader confirms the read before the timeout, or the node stops.
    ///
    /// # Panics
    ///
    /// If `read` panics. The node keeps running.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, although `read` may still run after the future is dropped.
    pub async fn read<R: Send + 'static>(
        &self,
        read: impl FnOnce(&M) -> R + Send + 'static,
    ) -> Result<R, Error> {
        let request = async {
            self.router.read_barrier().await?;
            let (sender, result) = oneshot::channel();
            self.router.node.inspect(move |replica| {
                let outcome = panic::catch_unwind(AssertUnwindSafe(|| read(&replica.machine)));
                let _ = sender.send(outcome);
            });
            result.await.map_err(|_| Error::Stopped)
        };
        let result = self.router.with_timeout(request).await?;
        Ok(result.unwrap_or_else(|payload| panic::resume_unwind(payload)))
    }

    /// Confirms with a majority that this node leads, and returns its term. By then it has applied
    /// every command that was acknowledged before the call.
    ///
    /// # Errors
    ///
    /// [`Error::NotLeader`] if this node does not lead. It also fails on a timeout or a stop.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn confirm_leadership(&self) -> Result<Term, Error> {
        let request = self.router.handle_as_leader(PeerRequest::ReadIndex);
        match self.router.with_timeout(request).await? {
            PeerResponse::ReadIndex(position) => Ok(position.term),
            _ => Err(Error::NotLeader),
        }
    }

    /// Returns whether this node has [caught up](Self::caught_up) since it was started.
    pub fn has_caught_up(&self) -> bool {
        *self.router.has_caught_up.borrow()
    }

    /// Waits, without a timeout, until this node has applied everything that was committed before
    /// it was started. Until then its state machine may be empty or old.
    ///
    /// # Errors
    ///
    /// If the node stops first.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn caught_up(&self) -> Result<(), Error> {
        let mut has_caught_up = self.router.has_caught_up.subscribe();
        select! {
            biased;
            _ = has_caught_up.wait_for(|has_caught_up| *has_caught_up) => Ok(()),
            _ = self.router.stopped() => Err(Error::Stopped),
        }
    }

    /// Returns a receiver that is notified when the leader or the term changes.
    ///
    /// The value is only what this node believes. Before you act as the leader, call
    /// [`confirm_leadership`](Self::confirm_leadership), or use
    /// [`propose_as_leader`](Self::propose_as_leader).
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.router.leadership.subscribe()
    }

    /// Sends a request to the leader's [`Options::calls`], without writing it to the log.
    ///
    /// The request is sent again if the leader changes or drops it, so it must be idempotent.
    ///
    /// # Errors
    ///
    /// If the request is too large, no leader responds before the timeout, or the node stops. The
    /// request may have been delivered even then.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the request may still be delivered.
    pub async fn call_leader(&self, request: &[u8]) -> Result<Vec<u8>, Error> {
        self.router.check_size(request)?;
        let request = self.router.ask_leader(PeerRequest::Call(request.to_vec()));
        match self.router.with_timeout(request).await? {
            PeerResponse::Call(response) => Ok(response),
            _ => Err(Error::NoLeader),
        }
    }

    /// Adds a member, which need not be running yet. It gets a vote once it has caught up.
    ///
    /// Start the new node with an empty folder, no founders, and an ID that has never been used.
    ///
    /// # Errors
    ///
    /// If the ID or address is invalid, or the ID has another address or has been removed. Otherwise
    /// as for [`propose`](Self::propose). It is safe to repeat the call.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the member is either added completely or not at all.
    pub async fn add_member(&self, id: NodeId, address: &str) -> Result<(), Error> {
        self.router.add_member(id, address.to_owned()).await
    }

    /// Removes a member, and waits until it no longer counts towards the majority.
    ///
    /// Its ID can never be used again. If the node is still running, the members turn it away.
    ///
    /// # Errors
    ///
    /// If it is the last member, or no majority of the remaining voters is running. Otherwise as for
    /// [`propose`](Self::propose). It is safe to repeat the call.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the member is either removed completely or not at all.
    pub async fn remove_member(&self, id: NodeId) -> Result<(), Error> {
        self.router.remove_member(id).await
    }

    /// Returns the members that this node knows of. For a current list, call
    /// [`read_barrier`](Self::read_barrier) first.
    pub fn members(&self) -> Vec<Member> {
        let directory = self.router.outputs.directory.borrow().clone();
        let status = self.status();
        let members = directory.members.into_iter().map(|(id, listing)| Member {
            id,
            address: listing.address,
            is_voter: status.as_ref().is_some_and(|status| status.members.is_voter(id)),
            info: self.router.wire.info(id),
            connection_error: self.router.wire.connection_error(id),
        });
        members.collect()
    }

    /// Returns this node's Raft state, or `None` if it has stopped.
    pub fn status(&self) -> Option<Status> {
        self.router.node.status()
    }

    /// Begins to transfer leadership to another voter, without waiting for the result.
    ///
    /// # Errors
    ///
    /// If this node does not lead, a transfer is already in progress, or `to` is not another voter.
    pub fn transfer_leadership(&self, to: NodeId) -> Result<(), crate::Error> {
        self.router.node.transfer(to)
    }

    /// Stops the node. A leader first hands over to another node, so that clients need not wait for
    /// an election timeout.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the node may still be running. Dropping the service stops it.
    pub async fn shutdown(&self) {
        if let Some(successor) = self.best_successor()
            && self.transfer_leadership(successor).is_ok()
        {
            let mut leadership = self.leadership();
            let is_other = |current: &Leadership| current.leader.is_some_and(|id| id != self.id());
            let _ = timeout(HANDOVER_TIMEOUT, leadership.wait_for(is_other)).await;
        }
        self.router.stop(&StopReason::Shutdown);
        tasks::save_identity(&self.router).await;
    }

    /// Returns the connected voter with the longest log, if this node leads.
    fn best_successor(&self) -> Option<NodeId> {
        let status = self.status()?;
        let is_eligible = |member: &Member| member.is_voter && member.connection_error.is_none();
        let candidates = self.members().into_iter().filter(is_eligible).map(|member| member.id);
        // `matched` has only a leader's peers, which rules out this node.
        let peers = candidates.filter(|id| status.matched.contains_key(id));
        peers.max_by_key(|id| status.matched[id])
    }

    /// Waits until the node has stopped, and returns the reason.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn stopped(&self) -> StopReason {
        self.router.stopped().await
    }
}

impl<M: Machine> Drop for Service<M> {
    fn drop(&mut self) {
        self.router.stop(&StopReason::Shutdown);
    }
}

impl<M: Machine> fmt::Debug for Service<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Service").field("id", &self.id()).finish_non_exhaustive()
    }
}
