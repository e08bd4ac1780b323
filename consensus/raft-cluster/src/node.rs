//! A running node: the [rules](crate::rules) behind one mutex, and three threads for slow work.
//!
//! The thread that brings an event, such as a command or a reply, applies the rules under the lock
//! and sends the resulting messages after releasing it. The lock is never held while the disk, the
//! network or the state machine runs, so each of them may call back into the node.

mod state;
mod threads;

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use oneshot::{RecvTimeoutError, channel};

use crate::config::{Config, ConfigError};
use crate::error::{Contradiction, Error};
use crate::membership::{Change, Membership};
use crate::message::Request;
use crate::rules::{Core, RoleName};
use crate::stored::Stored;
use crate::traits::{Answerer, Disk, Machine, Network};
use crate::types::{Index, NodeId, Position, Term};
use state::{ConfirmedRead, HeldReply, OutcomeReceiver, Query, State, UnconfirmedRead};
use threads::{Shared, YIELDS_BEFORE_BLOCKING};

/// The read index of a query that need not wait for any entry.
const ANY_INDEX: Index = 0;

/// A running Raft node with a blocking API, on a disk and a network of your choice. Dropping it
/// stops it.
///
/// Most programs should use [`Service`](crate::service::Service), which is built on this type.
pub struct Node<M: Machine> {
    shared: Arc<Shared<M>>,
    threads: Vec<JoinHandle<()>>,
}

/// A command that has been submitted. Dropping this does not cancel the command.
#[must_use = "call `wait` to learn whether the command was applied"]
pub struct Pending<A>(Result<OutcomeReceiver<A>, Error>);

/// A node's Raft state at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    pub role: RoleName,
    /// The latest term that it has seen.
    pub term: Term,
    /// The node that it believes to be the leader.
    pub leader: Option<NodeId>,
    /// The last entry that it knows to be committed.
    pub commit: Index,
    /// The last entry that it has applied.
    pub applied: Index,
    /// The last entry in its log.
    pub last: Position,
    /// The members according to its log.
    pub members: Arc<Membership>,
    /// On a leader, the last entry that each peer is known to have stored.
    pub matched: BTreeMap<NodeId, Index>,
}

impl<M: Machine> Node<M> {
    /// Starts a node from the state that was `stored` on its disk.
    ///
    /// # Errors
    ///
    /// If the configuration is invalid.
    pub fn start(
        config: Config,
        stored: Stored,
        machine: M,
        disk: impl Disk,
        network: Arc<dyn Network>,
    ) -> Result<Self, ConfigError> {
        let heartbeat = config.heartbeat;
        let core = Core::new(config, stored, Duration::ZERO)?;
        let shared = Shared::new(core, heartbeat, network);
        let threads = vec![
            shared.spawn(Shared::run_timer),
            shared.spawn(|shared| shared.run_disk(disk)),
            shared.spawn(|shared| shared.run_machine(machine)),
        ];
        Ok(Self { shared, threads })
    }

    /// Proposes a command, and blocks until this node has applied it.
    ///
    /// # Errors
    ///
    /// If the command is rejected, another entry is committed in its place, or its outcome is unknown.
    pub fn propose(&self, command: impl Into<Arc<[u8]>>) -> Result<M::Answer, Error> {
        self.submit(command).wait()
    }

    /// Proposes a command without waiting for it.
    pub fn submit(&self, command: impl Into<Arc<[u8]>>) -> Pending<M::Answer> {
        let command = command.into();
        let submitted = self.shared.propose(|state| {
            let position = state.core.propose(command)?;
            Ok(state.wait_for(position))
        });
        Pending(submitted.unwrap_or(Err(Error::Stopped)))
    }

    /// Performs a linearizable read: it sees every command that was acknowledged before the call.
    ///
    /// # Errors
    ///
    /// If this node is not the leader, or loses its leadership first.
    ///
    /// # Panics
    ///
    /// If `read` panics.
    pub fn read<R: Send + 'static>(
        &self,
        read: impl FnOnce(&M) -> R + Send + 'static,
    ) -> Result<R, Error> {
        let (sender, result) = channel();
        // Kept outside of the closure, so that a rejected `read` is not dropped under the lock.
        let mut query: Option<Query<M>> = Some(Box::new(move |machine| {
            // A read cannot change the machine, so its panic concerns only the caller.
            let _ = sender.send(panic::catch_unwind(AssertUnwindSafe(|| read(machine))));
        }));
        let enqueued = self.shared.with(|state, _| {
            let read = state.core.read()?;
            if let Some(query) = query.take() {
                state.unconfirmed.push_back(UnconfirmedRead { read, query });
            }
            Ok(())
        });
        enqueued.unwrap_or(Err(Error::Stopped))?;
        match result.recv() {
            Ok(Ok(value)) => Ok(value),
            Ok(Err(panic)) => panic::resume_unwind(panic),
            Err(_) => Err(Error::NotLeader { leader: None }),
        }
    }

    /// Changes the membership, and blocks until the change is committed.
    ///
    /// # Errors
    ///
    /// If the change is rejected, or its outcome is unknown.
    pub fn change(&self, change: Change) -> Result<(), Error> {
        let submitted = self.shared.with(|state, now| {
            let position = state.core.propose_change(now, change)?;
            Ok(state.wait_for(position))
        });
        let outcome = submitted.unwrap_or(Err(Error::Stopped))?;
        outcome.recv().unwrap_or(Err(Error::Unknown)).map(drop)
    }

    /// Begins to transfer leadership, without waiting for the result.
    ///
    /// # Errors
    ///
    /// If this node does not lead, a transfer is already in progress, or `to` is not another voter.
    pub fn transfer(&self, to: NodeId) -> Result<(), Error> {
        let begun = self.shared.with(|state, now| state.core.transfer(now, to));
        begun.unwrap_or(Err(Error::Stopped))
    }

    /// Handles a request from another node. The reply goes to `answer` once the state that it
    /// depends on is durable. If there is no reply, `answer` is dropped.
    ///
    /// A request that contradicts this node's committed log stops the node.
    pub fn serve(&self, from: NodeId, request: Request, answer: Answerer) {
        // Kept outside of the closure, so that an unused `answer` is not dropped under the lock.
        let mut answer = Some(answer);
        let handled = self.shared.with(|state, now| {
            let (reply, save) = state.core.handle(now, from, request).ok_or(Contradiction)?;
            if let Some(answer) = answer.take() {
                state.held.push(HeldReply { save, reply, answer });
            }
            Ok::<(), Contradiction>(())
        });
        if let Some(Err(contradiction)) = handled {
            let _ = self.shared.failure.set(io::Error::other(contradiction));
            self.close();
        }
    }

    /// Returns the node's state, or `None` if it has stopped.
    pub fn status(&self) -> Option<Status> {
        let guard = self.shared.state.lock();
        let State { core, applied, .. } = guard.as_ref()?;
        Some(Status {
            role: core.role(),
            term: core.term(),
            leader: core.leader(),
            commit: core.commit(),
            applied: *applied,
            last: core.log().last(),
            members: Arc::clone(core.log().membership()),
            matched: core.matched(),
        })
    }

    /// Returns the disk error or the contradiction that stopped the node, if there was one.
    pub fn failure(&self) -> Option<&io::Error> {
        self.shared.failure.get()
    }

    /// Stops the node without waiting for its threads. Pending commands fail with
    /// [`Error::Unknown`].
    pub fn close(&self) {
        self.shared.close();
    }
}

/// The non-blocking operations that `Service` is built on.
impl<M: Machine> Node<M> {
    /// Appends a command to the log, if this node leads in `term`.
    pub(crate) fn append(&self, term: Term, command: Arc<[u8]>) -> Result<(), Error> {
        let appended = self.shared.propose(|state| {
            state.core.check_term(term)?;
            state.core.propose(command)
        });
        appended.unwrap_or(Err(Error::Stopped)).map(drop)
    }

    /// Appends a membership change to the log, if this node leads in `term`.
    pub(crate) fn begin_change(&self, term: Term, change: Change) -> Result<(), Error> {
        let appended = self.shared.with(|state, now| {
            state.core.check_term(term)?;
            state.core.propose_change(now, change)
        });
        appended.unwrap_or(Err(Error::Stopped)).map(drop)
    }

    /// Calls `then` with the term and the read index, once a majority has confirmed that this node
    /// leads and the index has been applied. Drops `then` if this node does not lead.
    pub(crate) fn confirm_leadership(&self, then: impl FnOnce(Term, Index) + Send + 'static) {
        // Kept outside of the closure, so that an unused `then` is not dropped under the lock.
        let mut then = Some(then);
        self.shared.with(|state, _| {
            let Ok(read) = state.core.read() else { return };
            let Some(then) = then.take() else { return };
            let term = state.core.term();
            let query: Query<M> = Box::new(move |_| then(term, read.index));
            state.unconfirmed.push_back(UnconfirmedRead { read, query });
        });
    }

    /// Runs `query` on the machine's thread, or drops it if the node stops first.
    pub(crate) fn inspect(&self, query: impl FnOnce(&M) + Send + 'static) {
        self.shared.with(|state, _| {
            state.confirmed.push(ConfirmedRead { index: ANY_INDEX, query: Box::new(query) });
        });
    }

    /// Sets the function that is called after the role, term, leader or own membership has changed,
    /// and after the node has stopped.
    pub(crate) fn on_change(&self, observer: impl Fn() + Send + Sync + 'static) {
        let registered = self.shared.observer.set(Box::new(observer));
        assert!(registered.is_ok(), "`on_change` can be called only once");
    }
}

impl<A> Pending<A> {
    /// Blocks until this node has applied the command, and returns the machine's answer.
    ///
    /// # Errors
    ///
    /// If the command was rejected, another entry is committed in its place, or its outcome is unknown.
    pub fn wait(self) -> Result<A, Error> {
        let receiver = self.0?;
        for _ in 0..YIELDS_BEFORE_BLOCKING {
            if let Ok(outcome) = receiver.try_recv() {
                return outcome?.ok_or(Error::Unknown);
            }
            thread::yield_now();
        }
        let outcome = receiver.recv().unwrap_or(Err(Error::Unknown));
        outcome?.ok_or(Error::Unknown)
    }

    /// Like [`wait`](Self::wait), with a timeout.
    ///
    /// # Errors
    ///
    /// Returns `self` if the timeout expires first. The command may still be applied.
    pub fn wait_timeout(self, timeout: Duration) -> Result<Result<A, Error>, Self> {
        let receiver = match self.0 {
            Ok(receiver) => receiver,
            Err(rejected) => return Ok(Err(rejected)),
        };
        match receiver.recv_timeout(timeout) {
            Ok(outcome) => Ok(outcome.and_then(|answer| answer.ok_or(Error::Unknown))),
            Err(RecvTimeoutError::Disconnected) => Ok(Err(Error::Unknown)),
            Err(RecvTimeoutError::Timeout) => Err(Self(Ok(receiver))),
        }
    }
}

impl<M: Machine> Drop for Node<M> {
    fn drop(&mut self) {
        self.shared.close();
        // With an in-process network, one of the node's own threads may drop the last reference.
        let is_other = |thread: &JoinHandle<()>| thread.thread().id() != thread::current().id();
        for thread in self.threads.drain(..).filter(is_other) {
            // A panic in the machine or the disk has already been printed.
            let _ = thread.join();
        }
    }
}

impl<M: Machine> fmt::Debug for Node<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node").finish_non_exhaustive()
    }
}

impl<A> fmt::Debug for Pending<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pending").finish_non_exhaustive()
    }
}
