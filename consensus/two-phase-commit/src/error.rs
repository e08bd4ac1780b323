//! The error types of this crate.

use std::error::Error;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// An error from a log, a participant or a resource.
pub type BoxError = Box<dyn Error + Send + Sync>;

/// The reason why a transaction is not known to have committed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommitError {
    /// The transaction was aborted for the given reason. No participant will ever commit it.
    #[error("the transaction was aborted: {0}")]
    Aborted(String),
    /// The coordinator's log failed, so the transaction may or may not have committed.
    ///
    /// Prepared participants stay in doubt until you drop the coordinator and open it again.
    /// Recovery then sends all of them the same outcome. The cause is reported through `tracing`.
    #[error("the log failed, so the outcome is unknown: reopen the coordinator to recover")]
    LogFailed,
}

/// The text is not a valid transaction ID, outcome or log record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a valid transaction ID, outcome or log record")]
pub struct ParseError;

/// Calls user code, and turns a panic into an error.
pub(crate) fn catch_panic<T>(call: impl FnOnce() -> Result<T, BoxError>) -> Result<T, BoxError> {
    catch_unwind(AssertUnwindSafe(call)).unwrap_or_else(|_| Err("it panicked".into()))
}
