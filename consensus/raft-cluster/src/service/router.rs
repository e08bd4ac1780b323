//! Takes each request to the leader, which may be this node, and retries it when that is safe.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use borsh::{BorshDeserialize, BorshSerialize, from_slice};
use tokio::select;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, interval, timeout};

use super::directory::{Edit, RollCall, is_valid_member};
use super::error::{Error, StopReason};
use super::format::{Command, RequestId, serialize};
use super::options::Call;
use super::replica::{Outputs, Replica};
use super::waiters::Outcome;
use crate::identity::Identity;
use crate::message::Request;
use crate::net::{CallError, IncomingCall, Local, Wire};
use crate::node::Node;
use crate::rules::RoleName;
use crate::traits::{Answerer, Machine};
use crate::types::{NodeId, Position, Term};

/// The pause before a request is sent to the same leader again.
const RETRY: Duration = Duration::from_millis(20);

/// Which node leads, as far as this node knows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The latest term that this node has seen.
    pub term: Term,
    /// `None` during an election, and when this node has stopped or is not a member.
    pub leader: Option<NodeId>,
}

/// What one node's service asks of another.
#[derive(Debug, Clone, BorshSerialize, BorshDeserialize)]
pub(super) enum PeerRequest {
    /// Append this entry, but only if you lead in this term.
    Propose { term: Term, entry: Vec<u8> },
    /// Confirm that you lead, and return your commit index.
    ReadIndex,
    /// Pass this to `Options::calls`.
    Call(Vec<u8>),
    /// Find out which voters are working, because this member is about to be removed.
    RollCall { leaving: NodeId },
}

#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub(super) enum PeerResponse {
    Done,
    /// The commit index, and the leader's term, which is also the term of that entry.
    ReadIndex(Position),
    Call(Vec<u8>),
    RollCall(RollCall),
}

/// The state that a service's requests and background tasks share.
pub(super) struct Router<M: Machine> {
    pub(super) id: NodeId,
    pub(super) node: Node<Replica<M>>,
    pub(super) wire: Arc<Wire>,
    pub(super) identity: Arc<Identity>,
    pub(super) outputs: Arc<Outputs<M::Answer>>,
    pub(super) calls: Option<mpsc::Sender<Call>>,
    pub(super) request_timeout: Duration,
    pub(super) max_request_bytes: usize,
    pub(super) leadership: watch::Sender<Leadership>,
    pub(super) has_caught_up: watch::Sender<bool>,
    pub(super) stop_reason: watch::Sender<Option<StopReason>>,
}

impl<M: Machine> Local for Router<M> {
    fn serve(&self, from: NodeId, request: Request, answer: Answerer) {
        self.node.serve(from, request, answer);
    }

    fn call(self: Arc<Self>, call: IncomingCall) {
        let Ok(request) = from_slice(&call.request) else { return };
        tokio::spawn(async move {
            let response = timeout(self.request_timeout, self.handle_as_leader(request)).await;
            if let Ok(response) = response {
                call.respond(serialize(&response));
            }
        });
    }

    fn is_voter(&self, peer: NodeId) -> bool {
        self.node.status().is_some_and(|status| status.members.is_voter(peer))
    }

    fn refused(&self, reason: String) {
        self.stop(&StopReason::Refused(reason));
    }
}

impl<M: Machine> Router<M> {
    /// Proposes a command to the current leader, and again to the next one if it is certain that
    /// the first attempt has failed. With `own_term`, there is one attempt, on this node.
    pub(super) async fn propose(
        &self,
        command: Command<'_>,
        own_term: Option<Term>,
    ) -> Outcome<M::Answer> {
        // If the request times out during an attempt, the command may still be applied.
        let mut is_in_flight = false;
        let attempts = async {
            let mut leadership = self.leadership.subscribe();
            loop {
                let (term, leader) = match own_term {
                    Some(term) => (term, self.id),
                    None => wait_for_leader(&mut leadership).await,
                };
                is_in_flight = true;
                let outcome = self.propose_once(&command, term, leader).await;
                is_in_flight = false;
                if own_term.is_some() || !matches!(outcome, Err(Error::NotLeader)) {
                    return outcome;
                }
                let _ = timeout(RETRY, leadership.changed()).await;
            }
        };
        let outcome = self.with_timeout(attempts).await;
        if is_in_flight { Err(Error::Unknown) } else { outcome }
    }

    /// Waits until the command is applied here, or until it is certain that it never will be.
    async fn propose_once(
        &self,
        command: &Command<'_>,
        term: Term,
        leader: NodeId,
    ) -> Outcome<M::Answer> {
        let mut waiter = self.outputs.waiters.register(term).ok_or(Error::NotLeader)?;
        let entry = command.encode(waiter.id);
        self.check_size(&entry)?;
        let rejection = async {
            match self.send(leader, PeerRequest::Propose { term, entry }).await {
                // The leader has appended it, or may have. Only the log can tell the outcome.
                Ok(_) | Err(Error::Unknown) => pending().await,
                Err(error) => error,
            }
        };
        select! {
            outcome = waiter.outcome() => outcome,
            error = rejection => Err(error),
        }
    }

    /// Gets the leader's commit index, and waits until this node has applied that much of the log.
    pub(super) async fn read_barrier(&self) -> Result<(), Error> {
        let PeerResponse::ReadIndex(needed) = self.ask_leader(PeerRequest::ReadIndex).await? else {
            return Err(Error::NoLeader);
        };
        // The terms are compared too. A node whose log contradicts the leader's may have applied
        // enough entries, but never one of the leader's term.
        let _ = self.outputs.applied.subscribe().wait_for(|last| *last >= needed).await;
        if !*self.has_caught_up.borrow() {
            self.has_caught_up.send_replace(true);
        }
        Ok(())
    }

    /// Sends a request that is safe to repeat, until a leader answers it. A leader that stays silent
    /// is abandoned as soon as this node stops following it.
    pub(super) async fn ask_leader(&self, request: PeerRequest) -> Result<PeerResponse, Error> {
        let mut leadership = self.leadership.subscribe();
        loop {
            let (_, leader) = wait_for_leader(&mut leadership).await;
            let response = select! {
                response = self.send(leader, request.clone()) => response,
                _ = leadership.changed() => continue,
            };
            if !matches!(response, Err(Error::NotLeader | Error::Unknown)) {
                return response;
            }
            let _ = timeout(RETRY, leadership.changed()).await;
        }
    }

    /// Sends one of the requests that only a leader can answer.
    async fn send(&self, leader: NodeId, request: PeerRequest) -> Result<PeerResponse, Error> {
        if leader == self.id {
            self.handle_as_leader(request).await
        } else {
            self.call_peer(leader, &request).await
        }
    }

    /// Returns `NotLeader` if the request was not sent, and `Unknown` if it may have arrived.
    async fn call_peer(&self, peer: NodeId, request: &PeerRequest) -> Result<PeerResponse, Error> {
        match self.wire.call(peer, serialize(request)).await {
            Ok(response) => from_slice(&response).unwrap_or(Err(Error::Unknown)),
            Err(CallError::NotSent) => Err(Error::NotLeader),
            Err(CallError::Lost) => Err(Error::Unknown),
        }
    }

    /// Answers a request that only a leader can answer, whether it comes from this node or a peer.
    pub(super) async fn handle_as_leader(
        &self,
        request: PeerRequest,
    ) -> Result<PeerResponse, Error> {
        match request {
            PeerRequest::Propose { term, entry } => match self.node.append(term, entry.into()) {
                Ok(()) => Ok(PeerResponse::Done),
                Err(crate::Error::Full) => Err(Error::Overloaded),
                Err(crate::Error::TooLong(_)) => Err(Error::TooLarge),
                Err(_) => Err(Error::NotLeader),
            },
            PeerRequest::ReadIndex => {
                let (sender, confirmed) = oneshot::channel();
                self.node.confirm_leadership(move |term, index| {
                    let _ = sender.send(PeerResponse::ReadIndex(Position { term, index }));
                });
                confirmed.await.map_err(|_| Error::NotLeader)
            }
            PeerRequest::Call(request) if self.leadership.borrow().leader == Some(self.id) => {
                let calls = self.calls.as_ref().ok_or(Error::NotLeader)?;
                let (response, receiver) = oneshot::channel();
                calls.send(Call { request, response }).await.map_err(|_| Error::NotLeader)?;
                receiver.await.map(PeerResponse::Call).map_err(|_| Error::NotLeader)
            }
            PeerRequest::Call(_) => Err(Error::NotLeader),
            PeerRequest::RollCall { leaving } => {
                self.call_the_roll(leaving).await.map(PeerResponse::RollCall)
            }
        }
    }

    /// Appends an entry and waits until enough voters have stored it to do without `leaving`, but
    /// for at most half of the request timeout. An open connection would prove less, because the
    /// node behind it may hang.
    async fn call_the_roll(&self, leaving: NodeId) -> Result<RollCall, Error> {
        let before = self.node.status().ok_or(Error::NotLeader)?;
        let probe = Command::Directory(Edit::Probe).encode(RequestId::default());
        self.node.append(before.term, probe.into()).map_err(|_| Error::NotLeader)?;
        let deadline = Instant::now() + self.request_timeout / 2;
        let mut ticks = interval(RETRY);
        loop {
            ticks.tick().await;
            let status = self.node.status().ok_or(Error::NotLeader)?;
            if status.role != RoleName::Leader || status.term != before.term {
                return Err(Error::NotLeader);
            }
            // `matched` has all voters but the leader.
            let is_present =
                |id: &NodeId| status.matched.get(id).is_none_or(|last| *last > before.last.index);
            let (present, absent) = status.members.voters.iter().copied().partition(is_present);
            let roll_call = RollCall { present, absent };
            let is_enough = roll_call.absent.is_empty()
                || self.outputs.directory.borrow().keeps_majority_without(leaving, &roll_call);
            if is_enough || Instant::now() >= deadline {
                return Ok(roll_call);
            }
        }
    }

    pub(super) async fn add_member(&self, id: NodeId, address: String) -> Result<(), Error> {
        if !is_valid_member(id, &address) {
            return Err(Error::InvalidMember);
        }
        self.propose(Command::Directory(Edit::Add { id, address }), None).await?;
        Ok(())
    }

    /// Marks a member as leaving, and waits until the leader has removed it from Raft's membership.
    pub(super) async fn remove_member(&self, id: NodeId) -> Result<(), Error> {
        let request = self.ask_leader(PeerRequest::RollCall { leaving: id });
        let PeerResponse::RollCall(roll_call) = self.with_timeout(request).await? else {
            return Err(Error::NoLeader);
        };
        self.propose(Command::Directory(Edit::Remove { id, roll_call }), None).await?;
        let removed = async {
            let mut ticks = interval(RETRY);
            while !self.is_removed(id) {
                ticks.tick().await;
            }
            Ok(())
        };
        self.with_timeout(removed).await.map_err(|_| Error::Unknown)
    }

    fn is_removed(&self, id: NodeId) -> bool {
        if id != self.id {
            return !self.outputs.directory.borrow().members.contains_key(&id);
        }
        // A removed node gets no more entries, so it never sees the directory forget it.
        let status = self.node.status();
        status
            .is_some_and(|status| status.role == RoleName::Learner && !status.members.contains(id))
    }

    pub(super) fn check_size(&self, request: &[u8]) -> Result<(), Error> {
        if request.len() > self.max_request_bytes { Err(Error::TooLarge) } else { Ok(()) }
    }

    /// Runs a request until it completes, the request timeout expires, or the node stops.
    pub(super) async fn with_timeout<T>(
        &self,
        request: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        if self.stop_reason.borrow().is_some() {
            return Err(Error::Stopped);
        }
        select! {
            biased;
            result = timeout(self.request_timeout, request) => result.unwrap_or(Err(Error::NoLeader)),
            _ = self.stopped() => Err(Error::Stopped),
        }
    }

    /// Stops the node. Only the first reason is kept.
    pub(super) fn stop(&self, reason: &StopReason) {
        let is_first = self.stop_reason.send_if_modified(|current| {
            if current.is_some() {
                return false;
            }
            *current = Some(reason.clone());
            true
        });
        self.node.close();
        if is_first && *reason != StopReason::Shutdown {
            tracing::error!(node = self.id, %reason, "the node has stopped");
        }
    }

    pub(super) async fn stopped(&self) -> StopReason {
        let mut reasons = self.stop_reason.subscribe();
        let reason = reasons.wait_for(Option::is_some).await.expect("`self` owns the sender");
        reason.clone().expect("it is set")
    }
}

/// Returns the current term and its leader, as soon as one is known.
async fn wait_for_leader(leadership: &mut watch::Receiver<Leadership>) -> (Term, NodeId) {
    loop {
        let current = *leadership.borrow_and_update();
        if let Some(leader) = current.leader {
            return (current.term, leader);
        }
        leadership.changed().await.expect("the router owns the sender");
    }
}
