//! The calls that wait for the database, and how they are grouped into transactions.
//!
//! Calls normally share a transaction. When a statement fails, the database does not say which of
//! its rows was to blame, so each of that statement's calls is repeated alone. An error therefore
//! reaches only the caller that caused it, and a call that waits for a lock does not hold up the
//! others.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use sqlx::Error;
use sqlx::any::AnyRow;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::connection::is_permanent;

/// A batch is full when it reaches one of these limits. A larger one might time out every time.
const MAX_BATCH_CALLS: usize = 1_000;
const MAX_BATCH_BYTES: usize = 1_000_000;
/// How long a call that has failed alone waits for its next turn.
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// A timeout of about 30 years is as good as none, and adding it to an `Instant` cannot overflow.
const MAX_TIMEOUT: Duration = Duration::from_hours(30 * 365 * 24);

/// The result of a call. The error is shared, because an outage affects several callers.
pub type Result<T, E = Arc<Error>> = std::result::Result<T, E>;

/// Identifies one lease of one job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct LeaseId {
    pub(super) job: i64,
    pub(super) fencing_token: i64,
}

/// One row for a statement.
pub(super) struct Call {
    pub(super) statement: &'static str,
    /// The row as JSON.
    pub(super) row: String,
    /// Calls in the same lane never overtake each other.
    pub(super) lane: Option<String>,
    /// The lease that the call renews or ends. Such calls are urgent, so they fit into any batch.
    pub(super) lease: Option<LeaseId>,
    /// The ordering key whose next job may be able to start after this call.
    pub(super) ordering_key: Option<String>,
    /// If this is set, the call gets a transaction of its own, at that time or later.
    pub(super) alone_at: Option<Instant>,
    /// Receives the rows that the statement returned for this call.
    pub(super) reply: Option<oneshot::Sender<Result<Vec<AnyRow>>>>,
    /// After this, an error is returned instead of being retried.
    deadline: Instant,
}

impl Call {
    pub(super) fn new(statement: &'static str, row: &Value, timeout: Duration) -> Self {
        Self {
            statement,
            row: row.to_string(),
            lane: None,
            lease: None,
            ordering_key: None,
            alone_at: None,
            reply: None,
            deadline: Instant::now() + timeout.min(MAX_TIMEOUT),
        }
    }

    pub(super) fn complete(self, result: Result<Vec<AnyRow>>) {
        if let Some(reply) = self.reply {
            let _ = reply.send(result);
        }
    }

    fn gives_up_after(&self, error: &Error) -> bool {
        is_permanent(error) || self.deadline <= Instant::now()
    }
}

/// Calls by their number in order of arrival. A call stays here until it has a result.
#[derive(Default)]
pub(super) struct Backlog {
    calls: BTreeMap<u64, Call>,
    next_number: u64,
}

impl Backlog {
    pub(super) fn add(&mut self, call: Call) {
        self.calls.insert(self.next_number, call);
        self.next_number += 1;
    }

    pub(super) fn get(&self, number: u64) -> &Call {
        &self.calls[&number]
    }

    pub(super) fn remove(&mut self, number: u64) -> Call {
        self.calls.remove(&number).expect("a call is completed only once")
    }

    pub(super) fn is_empty(&self) -> bool {
        self.calls.is_empty()
    }

    /// Returns the calls that share the next transaction.
    pub(super) fn next_batch(&self) -> Vec<u64> {
        let mut batch = Vec::new();
        let mut bytes = 0;
        let mut held_lanes = HashSet::new();

        for (&number, call) in &self.calls {
            let is_full = batch.len() >= MAX_BATCH_CALLS || bytes >= MAX_BATCH_BYTES;
            let fits = !is_full || call.lease.is_some();
            let is_held = call.lane.as_ref().is_some_and(|lane| held_lanes.contains(lane));
            if call.alone_at.is_some() {
                held_lanes.extend(&call.lane);
            } else if fits && !is_held {
                batch.push(number);
                bytes += call.row.len();
            }
        }
        batch
    }

    /// Returns the next call that needs a transaction of its own, if its time has come.
    pub(super) fn next_single(&self) -> Option<u64> {
        let (time, number) = self.earliest_single()?;
        (time <= Instant::now()).then_some(number)
    }

    pub(super) fn time_until_next_call(&self) -> Duration {
        if !self.next_batch().is_empty() {
            return Duration::ZERO;
        }
        self.earliest_single().map_or(Duration::MAX, |(time, _)| time - Instant::now())
    }

    /// Handles an error that this call may have caused. It is certain only if the call ran alone.
    pub(super) fn suspect(&mut self, number: u64, error: &Arc<Error>) {
        let mut call = self.remove(number);
        match call.alone_at {
            None => call.alone_at = Some(Instant::now()),
            Some(_) if call.gives_up_after(error) => return call.complete(Err(Arc::clone(error))),
            Some(_) => call.alone_at = Some(Instant::now() + RETRY_DELAY),
        }
        self.calls.insert(number, call);
    }

    /// Handles an error that affects all calls, such as an outage.
    pub(super) fn fail(&mut self, error: &Arc<Error>) {
        for (_, call) in self.calls.extract_if(.., |_, call| call.gives_up_after(error)) {
            call.complete(Err(Arc::clone(error)));
        }
    }

    fn earliest_single(&self) -> Option<(Instant, u64)> {
        let mut singles = Vec::new();
        let mut seen_lanes = HashSet::new();
        for (&number, call) in &self.calls {
            let is_held = call.lane.as_ref().is_some_and(|lane| seen_lanes.contains(lane));
            seen_lanes.extend(&call.lane);
            if let Some(time) = call.alone_at
                && !is_held
            {
                singles.push((time, number));
            }
        }
        singles.into_iter().min()
    }
}
