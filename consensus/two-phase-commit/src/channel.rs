//! A coordinator whose transactions are owned by one thread.
//!
//! Clients and the threads that call the participants send messages to the owner, so the
//! [protocol state](super::protocol) needs no lock. The owner handles all queued messages, forces
//! the resulting commit records with a single sync (group commit), and only then announces them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;
use std::{iter, mem};

use crossbeam_channel::{Receiver, Sender, bounded};

use super::admission::{Admission, Admitted};
use super::dispatch::{AbortReason, Dispatcher, Event, Reply};
use super::error::{BoxError, CommitError};
use super::log::{FusedLog, Log, recover_coordinator};
use super::participant::{Operations, Participants};
use super::protocol::{Action, CoordinatorState, Outcome, ParticipantId, Record, TxId};

/// Senders block while this many messages are waiting for the owner.
const INBOX_CAPACITY: usize = 1_000;

/// Runs transactions that commit on all of their participants or on none.
///
/// Dropping the coordinator closes its log. Outcomes that have not reached a participant by then
/// are delivered when the log is next opened. Dropping does not wait for the threads that call the
/// participants, which exit once they have handled their queued requests.
#[derive(Debug)]
pub struct Coordinator {
    inbox: Sender<Message>,
    admission: Admission,
    first_tx: TxId,
    next_number: AtomicU64,
    /// `None` only while the coordinator is being dropped.
    owner: Option<JoinHandle<()>>,
}

enum Message {
    Begin { tx: TxId, operations: Vec<Admitted>, client: Client },
    Timeout(TxId),
    Event(Event),
    Shutdown,
}

/// The channel on which a client waits for the result of its transaction.
type Client = Sender<Result<(), CommitError>>;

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
        let first_tx = protocol.first_tx();
        let admission = dispatcher.admission.clone();

        let (inbox, messages) = bounded(INBOX_CAPACITY);
        let owner = Owner {
            protocol,
            dispatcher,
            log: FusedLog::new(log),
            clients: BTreeMap::new(),
            commit_records: BTreeMap::new(),
        };
        let owner = thread::spawn(move || {
            let stopped = owner.run(&messages);
            if stopped.is_err() {
                reject_until_shutdown(&messages);
            }
        });

        let events = inbox.clone();
        workers.spawn(move |event| {
            // Sending fails only after shutdown, when events do not matter.
            let _ = events.send(Message::Event(event));
        });
        Ok(Self { inbox, admission, first_tx, next_number: AtomicU64::new(0), owner: Some(owner) })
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
        let operations = self.admission.admit(operations, timeout)?;

        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let tx = TxId { number, ..self.first_tx };
        let (client, response) = bounded(1);
        let _ = self.inbox.send(Message::Begin { tx, operations, client });

        if let Ok(result) = response.recv_timeout(timeout) {
            return result;
        }

        // The last vote may win the race against this timeout, so the owner has the final word.
        // After a log failure, it drops our sender instead of responding.
        let _ = self.inbox.send(Message::Timeout(tx));
        response.recv().unwrap_or(Err(CommitError::LogFailed))
    }
}

impl Drop for Coordinator {
    fn drop(&mut self) {
        let _ = self.inbox.send(Message::Shutdown);
        if let Some(owner) = self.owner.take() {
            let _ = owner.join();
        }
    }
}

/// The state of the thread that owns the transactions.
struct Owner {
    protocol: CoordinatorState,
    dispatcher: Dispatcher,
    log: FusedLog,
    clients: BTreeMap<TxId, Client>,
    /// The records to force at the end of the current batch of messages.
    commit_records: BTreeMap<TxId, Record>,
}

impl Owner {
    /// Handles messages until shutdown, or until the log fails.
    fn run(mut self, inbox: &Receiver<Message>) -> Result<(), BoxError> {
        while let Ok(first) = inbox.recv() {
            // The batch is limited to the current backlog, so that it ends even under load.
            let backlog = inbox.try_iter().take(inbox.len());
            for message in iter::once(first).chain(backlog) {
                match message {
                    Message::Begin { tx, operations, client } => self.begin(tx, operations, client),
                    Message::Timeout(tx) => self.abort(tx, AbortReason::Timeout),
                    Message::Event(event) => self.handle(event),
                    Message::Shutdown => return Ok(()),
                }
            }
            self.commit_batch()?;
        }
        Ok(())
    }

    /// Starts phase 1 by asking the participants to prepare.
    fn begin(&mut self, tx: TxId, operations: Vec<Admitted>, client: Client) {
        let participants = operations.iter().map(|operation| operation.slot.participant).collect();
        self.protocol.begin(tx, participants);
        self.clients.insert(tx, client);

        let sent = self.dispatcher.send_prepares(tx, operations);
        if let Err(message) = sent {
            self.abort(tx, AbortReason::NotSent(message));
        }
    }

    fn handle(&mut self, event: Event) {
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
            Event::RetryTimer => self.dispatcher.retry(&self.protocol.unacknowledged()),
        }
    }

    fn on_yes_vote(&mut self, tx: TxId, from: ParticipantId) {
        match self.protocol.on_yes_vote(tx, from) {
            Action::Wait => {}
            Action::LogCommit(record) => {
                self.commit_records.insert(tx, record);
            }
            Action::Reply(outcome) => {
                self.dispatcher.send_outcome(tx, outcome, &BTreeSet::from([from]));
            }
        }
    }

    fn on_inquiry(&self, tx: TxId, from: ParticipantId) {
        if let Some(outcome) = self.protocol.on_inquiry(tx, from) {
            self.dispatcher.send_outcome(tx, outcome, &BTreeSet::from([from]));
        }
    }

    /// Forces the commit records of this batch, and then starts phase 2 for their transactions.
    fn commit_batch(&mut self) -> Result<(), BoxError> {
        let batch = mem::take(&mut self.commit_records);
        let (transactions, records): (Vec<TxId>, Vec<Record>) = batch.into_iter().unzip();
        self.log.force(&records)?;

        for tx in transactions {
            let participants = self.protocol.on_commit_logged(tx);
            self.dispatcher.send_outcome(tx, Outcome::Committed, &participants);
            self.respond(tx, Ok(()));
        }
        Ok(())
    }

    fn on_ack(&mut self, tx: TxId, from: ParticipantId) {
        let end_record = self.protocol.on_ack(tx, from);
        if let Some(record) = end_record {
            self.log.append(&record);
        }
    }

    /// Aborts the transaction, unless its voting is already over.
    fn abort(&mut self, tx: TxId, reason: AbortReason) {
        let Some(abort) = self.protocol.abort(tx) else { return };

        self.dispatcher.send_outcome(tx, Outcome::Aborted, &abort.participants);
        self.respond(tx, Err(CommitError::Aborted(reason.describe(&abort))));
    }

    fn respond(&mut self, tx: TxId, result: Result<(), CommitError>) {
        if let Some(client) = self.clients.remove(&tx) {
            let _ = client.send(result);
        }
    }
}

/// Drops every message after a log failure, which wakes the client whose sender is inside it.
///
/// Dropping the receiver would not be enough: a channel may keep its queued messages alive for as
/// long as it has a sender.
fn reject_until_shutdown(inbox: &Receiver<Message>) {
    for message in inbox {
        if matches!(message, Message::Shutdown) {
            break;
        }
    }
}
