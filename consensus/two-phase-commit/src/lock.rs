//! A coordinator that keeps its transactions behind a mutex.
//!
//! The client's own thread drives its transaction: it sends the prepare requests, waits for the
//! votes, forces the commit record and sends the outcome. The mutex is held only to update the
//! [protocol state](super::protocol), never while calling a participant or the log. Several clients
//! can therefore force their records at once, and the log syncs them together (group commit).

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::{Sender, bounded};
use parking_lot::Mutex;

use super::admission::Admitted;
use super::dispatch::{AbortReason, Dispatcher, Event, Reply};
use super::error::{BoxError, CommitError};
use super::log::{FusedLog, Log, recover_coordinator};
use super::participant::{Operations, Participants};
use super::protocol::{Action, CoordinatorState, Outcome, ParticipantId, Record, TxId};

/// Runs transactions that commit on all of their participants or on none.
///
/// Dropping the coordinator closes its log. Outcomes that have not reached a participant by then
/// are delivered when the log is next opened. Dropping does not wait for the threads that call the
/// participants, which exit once they have handled their queued requests.
#[derive(Debug)]
pub struct Coordinator {
    log: FusedLog,
    shared: Arc<Shared>,
}

/// The part of the coordinator that the dispatcher's threads use too.
#[derive(Debug)]
struct Shared {
    state: Mutex<State>,
    dispatcher: Dispatcher,
}

#[derive(Debug)]
struct State {
    protocol: CoordinatorState,
    next_tx: TxId,
    /// The clients that are waiting for the voting to end.
    clients: BTreeMap<TxId, Sender<VoteResult>>,
    /// End records are not urgent, so they wait here until the next commit or the drop. Each
    /// commit empties the list and adds at most one record later, so the list cannot keep growing.
    /// If a crash loses it, recovery sends those commits again, which the participants ignore.
    end_records: Vec<Record>,
}

/// The commit record if every participant voted yes, or else the error for the client.
type VoteResult = Result<Record, CommitError>;

impl Coordinator {
    /// Recovers from the log and starts the threads that call the participants.
    ///
    /// Recovery continues in the background. Transactions with a commit record are committed, and
    /// any others that this coordinator left in doubt are aborted.
    ///
    /// # Errors
    ///
    /// If the log cannot be read or written, or belongs to a participant.
    ///
    /// # Panics
    ///
    /// If two participants have the same ID, or one has zero threads or zero capacity.
    pub fn open(log: impl Log + 'static, participants: Participants) -> Result<Self, BoxError> {
        let (dispatcher, workers) = Dispatcher::new(participants);
        let protocol = recover_coordinator(&log)?;
        let state = State {
            next_tx: protocol.first_tx(),
            protocol,
            clients: BTreeMap::new(),
            end_records: Vec::new(),
        };
        let shared = Arc::new(Shared { state: Mutex::new(state), dispatcher });

        // The threads exit when the dispatcher is dropped, so they must not keep it alive.
        let weak = Arc::downgrade(&shared);
        workers.spawn(move |event| {
            if let Some(shared) = weak.upgrade() {
                shared.handle(event);
            }
        });
        Ok(Self { log: FusedLog::new(log), shared })
    }

    /// Runs a transaction, which commits on all of its participants or on none.
    ///
    /// This blocks until the transaction is decided. A commit is on disk by then, while an abort is
    /// never logged. The participants apply the decision shortly afterwards.
    ///
    /// The transaction first waits for up to `timeout` until all of its participants have free
    /// [capacity](super::participant::Participant::capacity), and then for up to `timeout` for
    /// their votes. The wait for the log is not limited.
    ///
    /// # Errors
    ///
    /// [`CommitError::Aborted`] if a participant votes no, is overloaded or does not vote in time,
    /// or if `operations` is empty, repeats a participant or names an unknown one.
    /// [`CommitError::LogFailed`] if the log has failed, in which case the outcome is unknown.
    pub fn commit(&self, operations: Operations, timeout: Duration) -> Result<(), CommitError> {
        if self.log.has_failed() {
            return Err(CommitError::LogFailed);
        }
        let shared = &self.shared;
        let operations = shared.dispatcher.admission.admit(operations, timeout)?;

        // Phase 1: ask the participants to prepare, and wait for their votes.
        let (client, votes) = bounded(1);
        let tx = shared.begin(&operations, client);
        let sent = shared.dispatcher.send_prepares(tx, operations);
        if let Err(message) = sent {
            shared.abort(tx, AbortReason::NotSent(message));
        }
        let commit_record = if let Ok(result) = votes.recv_timeout(timeout) {
            result?
        } else {
            // The last vote may win the race against this abort. Either way, a result arrives.
            shared.abort(tx, AbortReason::Timeout);
            votes.recv().expect("every client receives a result")?
        };

        // The transaction commits at the moment when this record reaches the disk.
        self.append_end_records();
        let forced = self.log.force(&[commit_record]);
        if forced.is_err() {
            return Err(CommitError::LogFailed);
        }

        // Phase 2: tell the participants.
        let participants = shared.state.lock().protocol.on_commit_logged(tx);
        shared.dispatcher.send_outcome(tx, Outcome::Committed, &participants);
        Ok(())
    }

    fn append_end_records(&self) {
        let records = mem::take(&mut self.shared.state.lock().end_records);
        for record in &records {
            self.log.append(record);
        }
    }
}

impl Drop for Coordinator {
    fn drop(&mut self) {
        self.append_end_records();
    }
}

impl Shared {
    fn begin(&self, operations: &[Admitted], client: Sender<VoteResult>) -> TxId {
        let participants = operations.iter().map(|operation| operation.slot.participant).collect();

        let mut state = self.state.lock();
        let tx = state.next_tx;
        state.next_tx.number += 1;
        state.protocol.begin(tx, participants);
        state.clients.insert(tx, client);
        tx
    }

    fn handle(&self, event: Event) {
        match event {
            Event::Replies { from, replies } => {
                for reply in replies {
                    match reply {
                        Reply::Yes(tx) => self.on_yes_vote(tx, from),
                        Reply::No(tx, why) => self.abort(tx, AbortReason::NoVote(from, why)),
                        Reply::Ack(tx) => self.on_ack(tx, from),
                        Reply::InDoubt(tx) => self.on_inquiry(tx, from),
                    }
                }
            }
            Event::RetryTimer => {
                let unacknowledged = self.state.lock().protocol.unacknowledged();
                self.dispatcher.retry(&unacknowledged);
            }
        }
    }

    fn on_yes_vote(&self, tx: TxId, from: ParticipantId) {
        let action = self.state.lock().protocol.on_yes_vote(tx, from);
        match action {
            Action::Wait => {}
            Action::LogCommit(record) => self.wake_client(tx, Ok(record)),
            Action::Reply(outcome) => {
                self.dispatcher.send_outcome(tx, outcome, &BTreeSet::from([from]));
            }
        }
    }

    fn on_inquiry(&self, tx: TxId, from: ParticipantId) {
        let outcome = self.state.lock().protocol.on_inquiry(tx, from);
        if let Some(outcome) = outcome {
            self.dispatcher.send_outcome(tx, outcome, &BTreeSet::from([from]));
        }
    }

    fn on_ack(&self, tx: TxId, from: ParticipantId) {
        let mut state = self.state.lock();
        let end_record = state.protocol.on_ack(tx, from);
        state.end_records.extend(end_record);
    }

    /// Aborts the transaction, unless its voting is already over.
    fn abort(&self, tx: TxId, reason: AbortReason) {
        let abort = self.state.lock().protocol.abort(tx);
        let Some(abort) = abort else { return };

        self.dispatcher.send_outcome(tx, Outcome::Aborted, &abort.participants);
        self.wake_client(tx, Err(CommitError::Aborted(reason.describe(&abort))));
    }

    fn wake_client(&self, tx: TxId, result: VoteResult) {
        let client = self.state.lock().clients.remove(&tx);
        if let Some(client) = client {
            let _ = client.send(result);
        }
    }
}
