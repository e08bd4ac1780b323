//! A participant that runs in this process: a [`Resource`] in memory, made durable by a log.
//!
//! `prepare` and `decide` change the resource and buffer a record, and `sync` forces the buffer to
//! the log. The coordinator counts no reply until `sync` has succeeded. So a prepare that a crash
//! undoes was never a vote, and a commit that a crash undoes is sent again.

use std::mem;

use parking_lot::Mutex;

use super::error::BoxError;
use super::log::{FusedLog, Log};
use super::participant::Participant;
use super::protocol::{Outcome, ParticipantState, Record, Resource, TxId};

/// The log is replaced by a checkpoint whenever this many records have been written.
const CHECKPOINT_INTERVAL: usize = 10_000;

/// Preparing in memory is fast and a sync is slow, so up to this many transactions share one.
const VOTES_PER_SYNC: usize = 128;

/// Turns a [`Resource`] into a [`Participant`].
///
/// The resource lives in a mutex, so its methods must not call back into this participant.
#[derive(Debug)]
pub struct Embedded<R> {
    state: Mutex<State<R>>,
    /// This lock is held throughout `sync`, so that batches reach the log in order.
    log: Mutex<FusedLog>,
}

#[derive(Debug)]
struct State<R> {
    protocol: ParticipantState<R>,
    unwritten: Vec<Record>,
    records_since_checkpoint: usize,
}

impl<R: Resource> Embedded<R> {
    /// Recovers a participant by replaying its log on `resource`.
    ///
    /// Always pass the resource in the state that it had before its very first transaction.
    ///
    /// # Errors
    ///
    /// If the log cannot be read or belongs to a coordinator, or the resource rejects an operation
    /// in it.
    pub fn open(log: impl Log + 'static, resource: R) -> Result<Self, BoxError> {
        let records = log.records()?;
        let state = State {
            protocol: ParticipantState::recover(&records, resource)?,
            unwritten: Vec::new(),
            records_since_checkpoint: records.len(),
        };
        Ok(Self { state: Mutex::new(state), log: Mutex::new(FusedLog::new(log)) })
    }

    /// Calls `read` with the resource locked. The closure must not use this participant.
    pub fn read<T>(&self, read: impl FnOnce(&R) -> T) -> T {
        let state = self.state.lock();
        read(state.protocol.resource())
    }

    /// Decides an in-doubt transaction in place of its coordinator, and frees its reservation.
    ///
    /// The transaction is listed as in doubt until the coordinator confirms the outcome. If the
    /// coordinator disagrees, the conflict is logged with `tracing` until you repair the data and
    /// force the other outcome.
    ///
    /// # Errors
    ///
    /// If the transaction is not in doubt, or the log fails.
    pub fn force_outcome(&self, tx: TxId, outcome: Outcome) -> Result<(), BoxError> {
        let mut state = self.state.lock();
        let record = state.protocol.force_outcome(tx, outcome)?;
        state.unwritten.push(record);
        drop(state);

        self.sync()
    }
}

impl<R: Resource> Participant for Embedded<R> {
    fn prepare(&self, tx: TxId, operation: &str) -> Result<(), BoxError> {
        let mut state = self.state.lock();
        let record = state.protocol.prepare(tx, operation)?;
        state.unwritten.push(record);
        Ok(())
    }

    fn decide(&self, tx: TxId, outcome: Outcome) -> Result<(), BoxError> {
        let mut state = self.state.lock();
        let record = state.protocol.decide(tx, outcome)?;
        state.unwritten.extend(record);
        Ok(())
    }

    fn in_doubt(&self) -> Result<Vec<TxId>, BoxError> {
        Ok(self.state.lock().protocol.in_doubt())
    }

    fn sync(&self) -> Result<(), BoxError> {
        let log = self.log.lock();
        let batch = self.state.lock().take_batch();
        log.force(&batch)
    }

    fn threads(&self) -> usize {
        1
    }

    fn capacity(&self) -> usize {
        VOTES_PER_SYNC
    }
}

impl<R: Resource> State<R> {
    /// Takes the unwritten records, or a checkpoint that covers them if one is due.
    fn take_batch(&mut self) -> Vec<Record> {
        let total = self.records_since_checkpoint + self.unwritten.len();
        if total < CHECKPOINT_INTERVAL {
            self.records_since_checkpoint = total;
            return mem::take(&mut self.unwritten);
        }

        // This comes first so that no record is lost if the resource panics.
        let checkpoint = self.protocol.checkpoint();
        self.unwritten.clear();
        self.records_since_checkpoint = 0;
        checkpoint
    }
}
