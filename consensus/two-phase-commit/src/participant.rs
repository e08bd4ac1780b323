//! The interface through which a coordinator talks to a participant.

use std::sync::Arc;

use super::error::BoxError;
use super::protocol::{Outcome, ParticipantId, TxId};

/// The participants that a coordinator can use, each with its ID.
pub type Participants = Vec<(ParticipantId, Arc<dyn Participant>)>;

/// The operations of one transaction, each with the ID of the participant that performs it.
///
/// The coordinator does not interpret an operation. For a database it is SQL.
pub type Operations = Vec<(ParticipantId, String)>;

/// A store that can take part in transactions, in this process or across a network.
///
/// A call may fail even though it took effect, for example if the reply is lost. The coordinator
/// copes with that, and treats a panic like an error.
pub trait Participant: Send + Sync {
    /// Prepares an operation so that it can be committed even after a crash. `Ok` is a yes vote.
    ///
    /// The coordinator calls this at most once per transaction. Do not retry it over a network: a
    /// duplicate that arrives after the commit could apply the operation a second time.
    ///
    /// # Errors
    ///
    /// If the operation was not prepared, or the result is unknown. This is a no vote.
    fn prepare(&self, tx: TxId, operation: &str) -> Result<(), BoxError>;

    /// Commits or aborts a prepared transaction. `Ok` is the acknowledgement.
    ///
    /// This must be idempotent: for a transaction that is not prepared, do nothing and return `Ok`.
    ///
    /// # Errors
    ///
    /// If the outcome could not be applied. The coordinator will try again.
    fn decide(&self, tx: TxId, outcome: Outcome) -> Result<(), BoxError>;

    /// Lists the transactions, of all coordinators, that are prepared and waiting for an outcome.
    ///
    /// # Errors
    ///
    /// If the list is unavailable. The coordinator will ask again.
    fn in_doubt(&self) -> Result<Vec<TxId>, BoxError>;

    /// Makes the effects of earlier calls durable, for participants that buffer their writes.
    ///
    /// A vote or an acknowledgement counts only after this has succeeded.
    ///
    /// # Errors
    ///
    /// If the effects may not be durable.
    fn sync(&self) -> Result<(), BoxError> {
        Ok(())
    }

    /// Returns how many calls to `prepare` may run at once, and likewise to `decide`.
    ///
    /// Return 1 only if `prepare` never waits for another transaction's lock. A single thread then
    /// makes all calls, and calls `sync` once per batch.
    fn threads(&self) -> usize {
        8
    }

    /// Returns how many transactions may be waiting for this participant's vote at once.
    ///
    /// Further transactions wait in the coordinator, where they cost the participants nothing. The
    /// default is one per thread. Return more if one `sync` should cover many votes, but only as
    /// many as you can prepare well within a timeout, or overload will make all of them time out.
    fn capacity(&self) -> usize {
        self.threads()
    }
}
