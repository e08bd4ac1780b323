//! The callers that wait for their commands to be applied on this node.
//!
//! A command is proposed for one term, and only the leader of that term appends it. Terms never
//! decrease along the log. So once this node has applied an entry of a later term without seeing
//! the command, the command can never be committed, and it is safe to propose it again.

use std::collections::HashMap;

use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::error::Error;
use super::format::RequestId;
use crate::identity::random_id;
use crate::types::Term;

/// The machine's answer, which is `None` for an edit of the directory.
pub(super) type Outcome<A> = Result<Option<A>, Error>;

/// The commands that callers in this process have proposed, and that have no outcome yet.
pub(super) struct Waiters<A> {
    /// A random number that distinguishes this process's commands from all others in the log.
    process: u64,
    table: Mutex<Table<A>>,
}

struct Table<A> {
    next_number: u64,
    /// The term of the last applied entry.
    applied_term: Term,
    /// Keyed by [`RequestId::number`].
    pending: HashMap<u64, PendingCommand<A>>,
}

struct PendingCommand<A> {
    /// `None` if a snapshot may contain the command, so that a later term proves nothing.
    term: Option<Term>,
    outcome: oneshot::Sender<Outcome<A>>,
}

/// One caller's registration, which is removed when it is dropped.
pub(super) struct Waiter<'a, A> {
    pub(super) id: RequestId,
    outcome: oneshot::Receiver<Outcome<A>>,
    waiters: &'a Waiters<A>,
}

impl<A> Waiters<A> {
    pub(super) fn new() -> Self {
        let table = Table { next_number: 0, applied_term: 0, pending: HashMap::new() };
        Self { process: random_id(), table: Mutex::new(table) }
    }

    /// Registers a command that is about to be proposed in `term`, unless that term is over.
    pub(super) fn register(&self, term: Term) -> Option<Waiter<'_, A>> {
        let (sender, outcome) = oneshot::channel();
        let mut table = self.table.lock();
        if term < table.applied_term {
            return None;
        }
        let number = table.next_number;
        table.next_number += 1;
        table.pending.insert(number, PendingCommand { term: Some(term), outcome: sender });
        Some(Waiter { id: RequestId { process: self.process, number }, outcome, waiters: self })
    }

    /// Delivers the outcome of an applied command, if its caller waits in this process.
    pub(super) fn complete(&self, id: RequestId, outcome: Outcome<A>) {
        if id.process != self.process {
            return;
        }
        let pending = self.table.lock().pending.remove(&id.number);
        if let Some(pending) = pending {
            let _ = pending.outcome.send(outcome);
        }
    }

    /// Fails the commands of earlier terms, now that an entry of `term` has been applied.
    pub(super) fn advance_term(&self, term: Term) {
        let mut table = self.table.lock();
        if term <= table.applied_term {
            return;
        }
        table.applied_term = term;
        let is_over =
            |_: &u64, pending: &mut PendingCommand<A>| pending.term.is_some_and(|own| own < term);
        let failed: Vec<_> = table.pending.extract_if(is_over).collect();
        drop(table);
        for (_, pending) in failed {
            let _ = pending.outcome.send(Err(Error::NotLeader));
        }
    }

    /// Notes that this node skips entries by restoring a snapshot. It may skip any pending command.
    pub(super) fn skip_entries(&self) {
        for pending in self.table.lock().pending.values_mut() {
            pending.term = None;
        }
    }
}

impl<A> Waiter<'_, A> {
    pub(super) async fn outcome(&mut self) -> Outcome<A> {
        (&mut self.outcome).await.unwrap_or(Err(Error::Unknown))
    }
}

impl<A> Drop for Waiter<'_, A> {
    fn drop(&mut self) {
        let pending = self.waiters.table.lock().pending.remove(&self.id.number);
        drop(pending);
    }
}
