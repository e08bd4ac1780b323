//! Both sides of two-phase commit with presumed abort, as state machines that do no I/O.
//!
//! The methods below appear in the order in which a transaction reaches them on each side. To
//! *force* a record means to append it to the log and wait until it is on disk.
//!
//! | Step | Coordinator | Participant | Method |
//! |---|---|---|---|
//! | 1 | sends *prepare* | | [`CoordinatorState::begin`] |
//! | 2 | | forces `Prepared`, votes *yes* | [`ParticipantState::prepare`] |
//! | 3 | has all votes, forces `Committed` | | [`CoordinatorState::on_yes_vote`] |
//! | 4 | sends *commit* | | [`CoordinatorState::on_commit_logged`] |
//! | 5 | | forces `Decided`, acknowledges | [`ParticipantState::decide`] |
//! | 6 | appends `Ended` | | [`CoordinatorState::on_ack`] |
//!
//! A *no* vote or a timeout before step 3 leads to [`CoordinatorState::abort`] instead.
//!
//! Two rules make the protocol safe. A participant that has voted yes is *in doubt* and never
//! decides on its own. And the decision is a single record: a transaction is committed if its
//! `Committed` record reached the coordinator's log, and aborted otherwise (*presumed abort*).

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use super::error::BoxError;

/// Identifies a participant. IDs are stored in the log, so they must not change across restarts.
pub type ParticipantId = u64;

/// Identifies a transaction uniquely, across coordinators and restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TxId {
    /// The coordinator's ID, chosen at random when its log was created.
    pub coordinator: u64,
    /// How many times the coordinator's log has been opened.
    pub epoch: u64,
    /// The transaction's number within the epoch.
    pub number: u64,
}

/// The way in which a transaction ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Outcome {
    /// Every participant applies its operation.
    Committed,
    /// No participant applies its operation.
    Aborted,
}

/// A log record. A coordinator writes the first three kinds, and a participant writes the rest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// The coordinator started a new epoch, which begins with this transaction ID.
    Opened(TxId),
    /// The coordinator decided to commit, and these participants must be told.
    Committed(TxId, BTreeSet<ParticipantId>),
    /// Every participant has acknowledged the commit.
    Ended(TxId),
    /// The participant prepared this operation and can commit it even after a crash.
    Prepared(TxId, String),
    /// The participant applied the coordinator's decision.
    Decided(TxId, Outcome),
    /// An operator decided in place of the coordinator, which XA calls a *heuristic decision*.
    Forced(TxId, Outcome),
    /// A snapshot of the participant's resource, which replaces all earlier records.
    Snapshot(String),
    /// This operation was in doubt at the last snapshot, which already includes its reservation.
    Reserved(TxId, String),
}

/// The coordinator's side of the protocol.
#[derive(Debug)]
pub struct CoordinatorState {
    first_tx: TxId,
    /// A transaction that is not in this map was aborted, or was acknowledged by all participants.
    transactions: BTreeMap<TxId, Phase>,
}

#[derive(Debug)]
enum Phase {
    /// Votes are being collected, and the transaction can still be aborted.
    Voting { participants: BTreeSet<ParticipantId>, not_voted: BTreeSet<ParticipantId> },
    /// The commit record is being forced. It may already be on disk, so it is too late to abort.
    /// It may still be lost, so it is too early to tell the participants.
    Logging { participants: BTreeSet<ParticipantId> },
    /// The commit record is on disk, and acknowledgements are being collected.
    Committed { unacknowledged: BTreeSet<ParticipantId> },
}

/// What the coordinator must do in response to a yes vote.
#[derive(Debug, PartialEq, Eq)]
pub enum Action {
    /// Do nothing yet.
    Wait,
    /// Force this commit record, then call [`CoordinatorState::on_commit_logged`].
    LogCommit(Record),
    /// Send this outcome to the voter, because the transaction has already been decided.
    Reply(Outcome),
}

/// A transaction that has just been aborted.
#[derive(Debug, PartialEq, Eq)]
pub struct Abort {
    /// The participants to which *abort* must be sent.
    pub participants: BTreeSet<ParticipantId>,
    /// The participants that had not voted yes.
    pub not_voted: BTreeSet<ParticipantId>,
}

impl CoordinatorState {
    /// Rebuilds the state from the log and starts a new epoch. An empty log gets the ID `new_id`.
    ///
    /// Force a [`Record::Opened`] with [`first_tx`](Self::first_tx) before beginning a transaction.
    /// Otherwise the next recovery would reuse this epoch's transaction IDs.
    ///
    /// # Errors
    ///
    /// If the log belongs to a participant.
    pub fn recover(log: Vec<Record>, new_id: u64) -> Result<Self, BoxError> {
        let mut first_tx = TxId { coordinator: new_id, epoch: 0, number: 0 };
        let mut transactions = BTreeMap::new();

        for record in log {
            match record {
                Record::Opened(tx) => first_tx = tx,
                Record::Committed(tx, participants) => {
                    transactions.insert(tx, Phase::Committed { unacknowledged: participants });
                }
                Record::Ended(tx) => {
                    transactions.remove(&tx);
                }
                _ => return Err("this is a participant's log: give the coordinator its own".into()),
            }
        }

        first_tx.epoch += 1;
        Ok(Self { first_tx, transactions })
    }

    /// Returns the first transaction ID of this epoch. Later IDs count up from its `number`.
    pub fn first_tx(&self) -> TxId {
        self.first_tx
    }

    /// Starts a transaction (step 1). The caller then sends *prepare* to each participant.
    ///
    /// Nothing is logged, so a crash at this point aborts the transaction.
    pub fn begin(&mut self, tx: TxId, participants: BTreeSet<ParticipantId>) {
        let not_voted = participants.clone();
        self.transactions.insert(tx, Phase::Voting { participants, not_voted });
    }

    /// Counts a yes vote (step 3). A vote that arrives after the voting is answered as an inquiry.
    ///
    /// A crash while the commit record is being forced may or may not leave it in the log. Both
    /// results are correct, because no participant or client has been told an outcome yet.
    pub fn on_yes_vote(&mut self, tx: TxId, from: ParticipantId) -> Action {
        let Some(Phase::Voting { participants, not_voted }) = self.transactions.get_mut(&tx) else {
            return self.on_inquiry(tx, from).map_or(Action::Wait, Action::Reply);
        };

        not_voted.remove(&from);
        if !not_voted.is_empty() {
            return Action::Wait;
        }

        let participants = mem::take(participants);
        let record = Record::Committed(tx, participants.clone());
        self.transactions.insert(tx, Phase::Logging { participants });
        Action::LogCommit(record)
    }

    /// Returns the outcome for a participant that is in doubt, if there is one to send.
    ///
    /// An inquiry is not a vote. A database lists a transaction as prepared while it is still
    /// waiting for its standby, and a failover at that point would lose the transaction.
    pub fn on_inquiry(&self, tx: TxId, from: ParticipantId) -> Option<Outcome> {
        // This log knows nothing about other coordinators, so it must not presume that their
        // transactions aborted. The same goes for a later epoch: this log is then an old backup.
        if tx.coordinator != self.first_tx.coordinator || tx.epoch > self.first_tx.epoch {
            return None;
        }

        match self.transactions.get(&tx) {
            // This is presumed abort. If the transaction committed and ended instead, the inquiry
            // is out of date, and the participant ignores the reply.
            None => Some(Outcome::Aborted),
            Some(Phase::Committed { unacknowledged }) if unacknowledged.contains(&from) => {
                Some(Outcome::Committed)
            }
            Some(_) => None,
        }
    }

    /// Aborts after a no vote or a timeout. Returns `None` if the voting is already over.
    ///
    /// Nothing is logged, because a transaction without a commit record is presumed aborted.
    pub fn abort(&mut self, tx: TxId) -> Option<Abort> {
        let Some(Phase::Voting { participants, not_voted }) = self.transactions.get(&tx) else {
            return None;
        };
        let abort = Abort { participants: participants.clone(), not_voted: not_voted.clone() };
        self.transactions.remove(&tx);
        Some(abort)
    }

    /// Notes that the commit record is on disk (step 4), and returns the participants to tell.
    ///
    /// After a crash from this point on, recovery finds the record and sends *commit* again.
    ///
    /// # Panics
    ///
    /// If this is not the one call that follows [`Action::LogCommit`] for the transaction.
    pub fn on_commit_logged(&mut self, tx: TxId) -> BTreeSet<ParticipantId> {
        let Some(Phase::Logging { participants }) = self.transactions.remove(&tx) else {
            panic!("call `on_commit_logged` once, after `Action::LogCommit`");
        };
        self.transactions.insert(tx, Phase::Committed { unacknowledged: participants.clone() });
        participants
    }

    /// Counts an acknowledgement (step 6), and returns the end record after the last one.
    ///
    /// The end record need not be forced. If a crash loses it, *commit* is merely sent again.
    pub fn on_ack(&mut self, tx: TxId, from: ParticipantId) -> Option<Record> {
        let Some(Phase::Committed { unacknowledged }) = self.transactions.get_mut(&tx) else {
            return None;
        };
        unacknowledged.remove(&from);
        if !unacknowledged.is_empty() {
            return None;
        }

        self.transactions.remove(&tx);
        Some(Record::Ended(tx))
    }

    /// Returns each committed transaction with the participants that have not acknowledged it.
    ///
    /// Messages can be lost, so the caller periodically sends *commit* to them again.
    pub fn unacknowledged(&self) -> BTreeMap<TxId, BTreeSet<ParticipantId>> {
        let mut commits = BTreeMap::new();
        for (tx, phase) in &self.transactions {
            if let Phase::Committed { unacknowledged } = phase {
                commits.insert(*tx, unacknowledged.clone());
            }
        }
        commits
    }
}

/// The data that a participant manages, such as accounts, stock or seats.
///
/// Recovery replays the calls from the log, so they must be deterministic. They must not block.
pub trait Resource: Send {
    /// Reserves whatever the operation needs, so that committing it cannot fail.
    ///
    /// # Errors
    ///
    /// If the operation is not possible. The participant then votes no.
    fn prepare(&mut self, operation: &str) -> Result<(), BoxError>;

    /// Applies a prepared operation and releases its reservation.
    fn commit(&mut self, operation: &str);

    /// Releases the reservation of a prepared operation without applying it.
    fn abort(&mut self, operation: &str);

    /// Serializes the whole state, including the reservations of prepared operations.
    ///
    /// Recovery does not prepare those operations again, because later commits may have changed
    /// the data so that `prepare` would reject them or reserve something else.
    fn snapshot(&self) -> String;

    /// Replaces the whole state with a snapshot.
    fn restore(&mut self, snapshot: &str);
}

/// A participant's side of the protocol.
///
/// Each step changes the state and returns a record. The caller must log the records in order, and
/// must not reply to the coordinator until all records so far are on disk.
#[derive(Debug)]
pub struct ParticipantState<R> {
    resource: R,
    /// The operations that are prepared and waiting for a decision.
    prepared: BTreeMap<TxId, String>,
    /// The outcomes that an operator forced and the coordinator has not confirmed.
    forced: BTreeMap<TxId, Outcome>,
}

impl<R: Resource> ParticipantState<R> {
    /// Rebuilds the state by replaying the log on a resource that is in its initial state.
    ///
    /// The replay starts at the last snapshot. A log may have deleted only some of the records
    /// before it, and the resource could reject the others without the history that led to them.
    ///
    /// # Errors
    ///
    /// If the log belongs to a coordinator, or the resource rejects an operation in it.
    pub fn recover(log: &[Record], resource: R) -> Result<Self, BoxError> {
        let last_snapshot = log.iter().rposition(|record| matches!(record, Record::Snapshot(_)));
        let start = last_snapshot.unwrap_or(0);

        let mut state = Self { resource, prepared: BTreeMap::new(), forced: BTreeMap::new() };
        for record in &log[start..] {
            state.apply(record)?;
        }
        Ok(state)
    }

    /// Returns the resource, for reading.
    pub fn resource(&self) -> &R {
        &self.resource
    }

    /// Prepares an operation (step 2). The caller forces the record and then votes yes.
    ///
    /// A crash that loses the record is harmless, because the vote has not been sent.
    ///
    /// Call this at most once per transaction. Decided transactions are forgotten, so a duplicate
    /// that arrives after the commit is prepared again, and could be applied a second time.
    ///
    /// # Errors
    ///
    /// If the resource rejects the operation or `tx` is already prepared. The caller votes no.
    pub fn prepare(&mut self, tx: TxId, operation: &str) -> Result<Record, BoxError> {
        let record = Record::Prepared(tx, operation.to_owned());
        self.apply(&record)?;
        Ok(record)
    }

    /// Applies the decision (step 5). The caller forces the record and then acknowledges.
    ///
    /// Returns `None` if the transaction was already decided, or was never prepared here. If a
    /// crash loses the record, the participant recovers in doubt and asks for the outcome again.
    ///
    /// # Errors
    ///
    /// If an operator forced the opposite outcome.
    pub fn decide(&mut self, tx: TxId, outcome: Outcome) -> Result<Option<Record>, BoxError> {
        if self.forced.get(&tx).is_some_and(|forced| *forced != outcome) {
            return Err(forced_outcome_conflict(outcome));
        }
        if !self.is_in_doubt(tx) {
            return Ok(None);
        }

        let record = Record::Decided(tx, outcome);
        self.apply(&record)?;
        Ok(Some(record))
    }

    /// Returns the transactions whose outcome the coordinator has yet to send or confirm.
    ///
    /// The caller periodically asks the coordinator about each of them.
    pub fn in_doubt(&self) -> Vec<TxId> {
        self.prepared.keys().chain(self.forced.keys()).copied().collect()
    }

    /// Applies an operator's decision, which frees the reservation while the coordinator is down.
    ///
    /// Forcing a transaction a second time changes only the recorded outcome, not the resource.
    ///
    /// # Errors
    ///
    /// If the transaction is not in doubt.
    pub fn force_outcome(&mut self, tx: TxId, outcome: Outcome) -> Result<Record, BoxError> {
        if !self.is_in_doubt(tx) {
            return Err(format!("transaction {tx} is not in doubt").into());
        }

        let record = Record::Forced(tx, outcome);
        self.apply(&record)?;
        Ok(record)
    }

    /// Returns a short list of records that can replace the whole log.
    pub fn checkpoint(&self) -> Vec<Record> {
        let mut records = vec![Record::Snapshot(self.resource.snapshot())];
        for (tx, operation) in &self.prepared {
            records.push(Record::Reserved(*tx, operation.clone()));
        }
        for (tx, outcome) in &self.forced {
            records.push(Record::Forced(*tx, *outcome));
        }
        records
    }

    fn is_in_doubt(&self, tx: TxId) -> bool {
        self.prepared.contains_key(&tx) || self.forced.contains_key(&tx)
    }

    /// Makes the change that a record describes, both in normal operation and during recovery.
    fn apply(&mut self, record: &Record) -> Result<(), BoxError> {
        match record {
            Record::Prepared(tx, operation) => {
                if self.prepared.contains_key(tx) {
                    return Err(format!("transaction {tx} is already prepared").into());
                }
                self.resource.prepare(operation)?;
                self.prepared.insert(*tx, operation.clone());
            }
            Record::Decided(tx, outcome) => {
                self.finish(*tx, *outcome);
                self.forced.remove(tx);
            }
            Record::Forced(tx, outcome) => {
                self.finish(*tx, *outcome);
                self.forced.insert(*tx, *outcome);
            }
            // Recovery starts at the last snapshot, so nothing is in doubt yet.
            Record::Snapshot(snapshot) => self.resource.restore(snapshot),
            Record::Reserved(tx, operation) => {
                self.prepared.insert(*tx, operation.clone());
            }
            _ => return Err("this is a coordinator's log: give the participant its own".into()),
        }
        Ok(())
    }

    fn finish(&mut self, tx: TxId, outcome: Outcome) {
        let Some(operation) = self.prepared.get(&tx) else { return };
        match outcome {
            Outcome::Committed => self.resource.commit(operation),
            Outcome::Aborted => self.resource.abort(operation),
        }
        // This comes last so that the transaction stays in doubt if the resource panics.
        self.prepared.remove(&tx);
    }
}

/// Builds the error for a coordinator's decision that contradicts an operator's.
pub(crate) fn forced_outcome_conflict(decision: Outcome) -> BoxError {
    format!("an operator forced the opposite outcome: repair the data, then force {decision}")
        .into()
}
