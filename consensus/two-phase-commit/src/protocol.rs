//! Both sides of two-phase commit with presumed abort, as state machines that do no I/O.
//!
//! To *force* a record means to append it to the log and wait until it is on disk.
//!
//! | Step | Coordinator | Participant | Method |
//! |---|---|---|---|
//! | 1 | sends *prepare* to each in turn | | [`CoordinatorState::begin`] |
//! | 2 | | forces `Prepared`, votes *yes* | [`ParticipantState::prepare`] |
//! | 3 | has all votes, forces `Committed` | | |
//! | 4 | sends *commit* | | |
//! | 5 | | forces `Decided`, acknowledges | [`ParticipantState::decide`] |
//! | 6 | appends `Ended` | | [`CoordinatorState::on_committed`] |
//!
//! Anything but a yes vote leads to [`CoordinatorState::on_aborted`] instead of step 3. If a crash
//! or a lost message interrupts a transaction, [`CoordinatorState::outcomes_to_send`] finishes it.
//!
//! Two rules make the protocol safe. A participant that has voted yes is *in doubt* and never
//! decides on its own. And the decision is a single record: a transaction is committed if its
//! `Committed` record reached the coordinator's log, and aborted otherwise (*presumed abort*).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use super::error::BoxError;

/// Identifies a participant. IDs are stored in the log, so they must not change across restarts.
pub type ParticipantId = u64;

/// Identifies a transaction uniquely, across coordinators and restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct TxId {
    /// A random number that the coordinator chooses each time it is opened.
    pub epoch: u64,
    /// The transaction's number within the epoch.
    pub number: u64,
}

/// The way in which a transaction ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Outcome {
    /// Every participant applies its operation.
    Committed,
    /// No participant applies its operation.
    Aborted,
}

/// A log record. A coordinator writes the first three kinds, and a participant the other two.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Record {
    /// The coordinator started this epoch, so it is responsible for the transactions in it.
    Opened(u64),
    /// The coordinator decided to commit, and these participants must be told.
    Committed(TxId, BTreeSet<ParticipantId>),
    /// Every participant has acknowledged the commit.
    Ended(TxId),
    /// The participant prepared this operation and can commit it even after a crash.
    Prepared(TxId, String),
    /// The participant applied the coordinator's decision.
    Decided(TxId, Outcome),
}

/// The coordinator's side of the protocol.
#[derive(Debug)]
pub struct CoordinatorState {
    next_tx: TxId,
    /// The current epoch and the earlier ones in the log.
    epochs: BTreeSet<u64>,
    /// The transactions that a caller is still driving. Recovery must leave them alone.
    running: BTreeSet<TxId>,
    /// The other committed transactions, with the participants that have yet to acknowledge them.
    unacknowledged: BTreeMap<TxId, BTreeSet<ParticipantId>>,
}

impl CoordinatorState {
    /// Rebuilds the state from the log, and starts an `epoch` that no coordinator has used.
    ///
    /// Force [`Record::Opened`] before beginning a transaction. Otherwise the next recovery would
    /// take this epoch's transactions for another coordinator's, and leave them in doubt.
    ///
    /// # Errors
    ///
    /// If the log belongs to a participant.
    pub fn recover(log: Vec<Record>, epoch: u64) -> Result<Self, BoxError> {
        let mut epochs = BTreeSet::from([epoch]);
        let mut unacknowledged = BTreeMap::new();

        for record in log {
            match record {
                Record::Opened(earlier) => {
                    epochs.insert(earlier);
                }
                Record::Committed(tx, participants) => {
                    unacknowledged.insert(tx, participants);
                }
                Record::Ended(tx) => {
                    unacknowledged.remove(&tx);
                }
                _ => return Err("this is a participant's log: give the coordinator its own".into()),
            }
        }

        let next_tx = TxId { epoch, number: 0 };
        Ok(Self { next_tx, epochs, running: BTreeSet::new(), unacknowledged })
    }

    /// Starts a transaction. Nothing is logged, so a crash before step 3 aborts it.
    pub fn begin(&mut self) -> TxId {
        let tx = self.next_tx;
        self.next_tx.number += 1;
        self.running.insert(tx);
        tx
    }

    /// Forgets a transaction, which aborts it.
    ///
    /// Never call this after trying to write the commit record, even if that failed. The record
    /// may be on disk, so only the next [`recover`](Self::recover) can tell the outcome.
    pub fn on_aborted(&mut self, tx: TxId) {
        self.running.remove(&tx);
    }

    /// Notes that the commit record is on disk, and which participants have not acknowledged it.
    ///
    /// Returns the end record if there are none. It need not be forced: if a crash loses it,
    /// *commit* is merely sent again.
    pub fn on_committed(&mut self, tx: TxId, missing: BTreeSet<ParticipantId>) -> Option<Record> {
        self.running.remove(&tx);
        if missing.is_empty() {
            return Some(Record::Ended(tx));
        }
        self.unacknowledged.insert(tx, missing);
        None
    }

    /// Returns what to tell a participant that has listed these transactions as in doubt.
    pub fn outcomes_to_send(&self, to: ParticipantId, in_doubt: &[TxId]) -> Vec<(TxId, Outcome)> {
        let commits = self.unacknowledged.iter().filter(|(_, missing)| missing.contains(&to));
        let commits = commits.map(|(tx, _)| (*tx, Outcome::Committed));
        let aborts = in_doubt.iter().filter(|tx| self.is_presumed_aborted(**tx));
        let aborts = aborts.map(|tx| (*tx, Outcome::Aborted));
        commits.chain(aborts).collect()
    }

    /// Counts the acknowledgement of one of those outcomes. Returns the end record after the last.
    pub fn on_ack(&mut self, tx: TxId, from: ParticipantId) -> Option<Record> {
        // An aborted transaction is not in the map, and needs no acknowledgement.
        let mut missing = self.unacknowledged.remove(&tx)?;
        missing.remove(&from);
        self.on_committed(tx, missing)
    }

    fn is_presumed_aborted(&self, tx: TxId) -> bool {
        // This log knows nothing about the transactions of another coordinator.
        let is_ours = self.epochs.contains(&tx.epoch);
        // A transaction that has committed everywhere is forgotten too. A list that still has it is
        // out of date, and the participant ignores the abort.
        is_ours && !self.running.contains(&tx) && !self.unacknowledged.contains_key(&tx)
    }
}

/// The data that a participant manages, such as accounts, stock or seats.
///
/// Recovery replays the calls from the log, so they must be deterministic. They must not block.
/// After a panic, the participant refuses all calls until it is reopened from its log.
pub trait Resource: Send {
    /// Reserves whatever the operation needs, so that committing it cannot fail.
    ///
    /// # Errors
    ///
    /// If the operation is not possible, which is a no vote. Change nothing in that case.
    fn prepare(&mut self, operation: &str) -> Result<(), BoxError>;

    /// Releases the reservation of a prepared operation, and applies it if it has committed.
    fn decide(&mut self, operation: &str, outcome: Outcome);
}

/// A participant's side of the protocol.
///
/// The caller must log the returned records in order, and must neither vote yes nor acknowledge
/// until all records so far are on disk.
#[derive(Debug)]
pub struct ParticipantState<R> {
    resource: R,
    /// The operations that are prepared and waiting for a decision.
    prepared: BTreeMap<TxId, String>,
    /// This is set during each call of the resource, and so stays set if that panics.
    is_poisoned: bool,
}

impl<R: Resource> ParticipantState<R> {
    /// Rebuilds the state by replaying the log on a resource that is in its initial state.
    ///
    /// # Errors
    ///
    /// If the log belongs to a coordinator, or the resource rejects an operation in it.
    pub fn recover(log: Vec<Record>, resource: R) -> Result<Self, BoxError> {
        let mut state = Self { resource, prepared: BTreeMap::new(), is_poisoned: false };
        for record in log {
            match record {
                Record::Prepared(tx, operation) => drop(state.prepare(tx, &operation)?),
                Record::Decided(tx, outcome) => drop(state.decide(tx, outcome)),
                _ => return Err("this is a coordinator's log: give the participant its own".into()),
            }
        }
        Ok(state)
    }

    /// Prepares an operation. A crash that loses the record is harmless, as no vote was sent yet.
    ///
    /// # Errors
    ///
    /// If the resource rejects the operation or `tx` is already prepared. The caller votes no.
    pub fn prepare(&mut self, tx: TxId, operation: &str) -> Result<Record, BoxError> {
        if self.prepared.contains_key(&tx) {
            return Err(format!("transaction {tx} is already prepared").into());
        }
        self.call(|resource| resource.prepare(operation))?;
        self.prepared.insert(tx, operation.to_owned());
        Ok(Record::Prepared(tx, operation.to_owned()))
    }

    /// Applies the decision. Returns `None` if the transaction is not prepared, or not any more.
    ///
    /// If a crash loses the record, the participant recovers in doubt and is told again.
    pub fn decide(&mut self, tx: TxId, outcome: Outcome) -> Option<Record> {
        let operation = self.prepared.get(&tx)?.clone();
        self.call(|resource| resource.decide(&operation, outcome));
        self.prepared.remove(&tx); // After a panic, the transaction must stay in doubt.
        Some(Record::Decided(tx, outcome))
    }

    /// Returns the transactions that are waiting for a decision.
    pub fn in_doubt(&self) -> Vec<TxId> {
        self.prepared.keys().copied().collect()
    }

    /// Returns the resource, for reading.
    pub fn resource(&self) -> &R {
        &self.resource
    }

    /// Returns whether a panic may have left the resource half changed.
    ///
    /// If so, neither vote nor acknowledge, but [`recover`](Self::recover) from the log.
    pub fn is_poisoned(&self) -> bool {
        self.is_poisoned
    }

    fn call<T>(&mut self, method: impl FnOnce(&mut R) -> T) -> T {
        assert!(!self.is_poisoned, "the resource has panicked: recover it from the log");
        self.is_poisoned = true;
        let result = method(&mut self.resource);
        self.is_poisoned = false;
        result
    }
}

/// This text is stored in logs and databases, so it must not change.
impl fmt::Display for TxId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.epoch, self.number)
    }
}

impl FromStr for TxId {
    type Err = BoxError;

    fn from_str(text: &str) -> Result<Self, BoxError> {
        let (epoch, number) = text.split_once('-').ok_or("this is not a transaction ID")?;
        Ok(Self { epoch: epoch.parse()?, number: number.parse()? })
    }
}
