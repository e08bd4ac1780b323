//! A durable job queue in a SQLite or PostgreSQL table, which several processes can share.
//!
//! Taking a job does not delete its row. It records when the lease expires, so the job of a worker
//! that crashes comes back by itself. Every lease has a new fencing token, and an update with an
//! old token has no effect, so a worker that was paused for too long cannot disturb the next one.
//!
//! This file is the API. `super::writer` batches the calls into transactions, and `super::sql` has
//! the schema and the statements.

use std::marker::PhantomData;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use sqlx::Error;

use super::sql::{self, millis};
use super::writer::WriterHandle;

const MAX_BACKOFF: Duration = Duration::from_hours(1);
/// Keys are indexed, and PostgreSQL limits the size of an index entry.
const MAX_KEY_BYTES: usize = 1_000;

/// The result of a call. The error is shared, because a failed batch affects several callers.
pub type Result<T, E = Arc<Error>> = std::result::Result<T, E>;

/// How urgent a job is. A job that has waited long enough goes first whatever its priority.
#[derive(Clone, Copy, Debug)]
pub enum Priority {
    /// No job that is pushed later overtakes this one.
    High = 0,
    /// At most 100 jobs that are pushed later overtake this one.
    Normal = 100,
    /// At most 1,000 jobs that are pushed later overtake this one.
    Low = 1_000,
}

/// How a queue leases and retries its jobs.
#[derive(Clone, Copy, Debug)]
pub struct Policy {
    /// How long a worker may keep a job before it is handed to another worker.
    ///
    /// This is also the *call timeout*, but at least 10 seconds: how long a call keeps retrying
    /// while the database is unavailable.
    pub lease: Duration,
    /// The number of failed attempts after which a job is moved to the dead-letter queue.
    pub max_attempts: u32,
    /// The delay before the first retry. It doubles with every further failure, up to an hour.
    pub retry_delay: Duration,
    /// How long a finished job's idempotency key is remembered, but at least for the call timeout.
    pub key_retention: Duration,
}

/// The settings of one job, as in `Options { delay, ..Priority::High.into() }`.
#[derive(Clone, Debug)]
pub struct Options {
    /// How urgent the job is.
    pub priority: Priority,
    /// How long to wait before the first attempt.
    pub delay: Duration,
    /// Pushing does nothing if the queue already knows a job with this key.
    pub idempotency_key: Option<String>,
    /// Jobs with the same ordering key run one at a time, in the order they were pushed. A job
    /// that fails holds up the later ones until it succeeds or becomes a dead letter.
    pub ordering_key: Option<String>,
}

/// A durable priority queue, shared by its clones and by all processes that open the database.
#[derive(Debug)]
pub struct JobQueue<T> {
    writer: WriterHandle,
    body_type: PhantomData<fn(T) -> T>,
}

/// A job that a worker is working on. It dereferences to the value that was pushed.
///
/// Dropping the lease without calling [`done`](Self::done) counts as a failed attempt.
#[derive(Debug)]
#[must_use = "dropping a lease counts as a failed attempt"]
pub struct Lease<T> {
    body: T,
    claim: Claim,
}

impl<T: Serialize + DeserializeOwned> JobQueue<T> {
    /// Opens the queue at `sqlite:jobs.db` or `postgres://user:password@host/database`.
    ///
    /// The table `jobs` is created if it is missing. With SQLite, a process that is paused in the
    /// middle of a write blocks all others until it resumes.
    ///
    /// # Errors
    ///
    /// If the database is unavailable, or has an unrelated table named `jobs`.
    ///
    /// # Panics
    ///
    /// If `lease` or `max_attempts` is zero.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn open(url: &str, policy: Policy) -> Result<Self> {
        assert!(!policy.lease.is_zero(), "the lease must be long enough to finish a job");
        assert!(policy.max_attempts > 0, "a job needs at least one attempt");

        let writer = WriterHandle::spawn(url, policy).await?;
        Ok(Self { writer, body_type: PhantomData })
    }

    /// Adds a job. Once this returns `Ok`, the job survives a crash.
    ///
    /// # Errors
    ///
    /// If a key is longer than 1,000 bytes or contains a NUL, if the body cannot be serialized, or
    /// if the call times out. After a timeout the job may or may not have been added, so give it
    /// an idempotency key if you want to push it again.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the job may still be added.
    pub async fn push(&self, options: impl Into<Options>, body: T) -> Result<()> {
        let Options { priority, delay, idempotency_key, ordering_key } = options.into();
        check_key(idempotency_key.as_deref())?;
        check_key(ordering_key.as_deref())?;
        let body = serde_json::to_string(&body).map_err(|error| Error::Encode(error.into()))?;

        // Every job gets a key, so that the writer can safely repeat the insert.
        let key = idempotency_key.unwrap_or_else(|| format!("{:032x}", fastrand::u128(..)));
        let state = match ordering_key {
            Some(_) => "behind",
            None if delay.is_zero() => "ready",
            None => "away",
        };
        let row = json!({
            "key": key,
            "line": ordering_key,
            "body": body,
            "handicap": priority as i64,
            "state": state,
            "delay": millis(delay),
        });
        self.write(sql::INSERT_JOBS, row).await
    }

    /// Leases the next job, waiting until one is ready and the database is available.
    ///
    /// # Panics
    ///
    /// If the runtime that the queue was opened in has shut down.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: a job that was already on its way returns to the queue, and no
    /// attempt is counted.
    pub async fn next(&self) -> Lease<T> {
        loop {
            let mut claim = self.writer.claim().await;
            claim.fail_on_drop(self.writer.policy.backoff(claim.attempt));

            // A body that does not parse is a failed attempt. Another version of the program may
            // understand it.
            if let Ok(body) = serde_json::from_str(&claim.json) {
                return Lease { body, claim };
            }
        }
    }

    /// Returns the jobs that used up their attempts, as JSON, and leaves them where they are.
    ///
    /// # Errors
    ///
    /// If the call times out.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn dead_letters(&self) -> Result<Vec<String>> {
        self.execute(sql::LIST_DEAD_LETTERS, json!({})).await
    }

    /// Moves all dead letters back into the queue, with a fresh set of attempts.
    ///
    /// # Errors
    ///
    /// If the call times out.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the jobs may still be moved.
    pub async fn replay_dead_letters(&self) -> Result<()> {
        self.write(sql::REPLAY_DEAD_LETTERS, json!({})).await
    }

    /// Removes the dead letters and returns them as JSON.
    ///
    /// # Errors
    ///
    /// If the call times out.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe: the jobs may be deleted without being returned.
    pub async fn take_dead_letters(&self) -> Result<Vec<String>> {
        self.execute(sql::DELETE_DEAD_LETTERS, json!({})).await
    }

    /// Runs your own statement in the queue's next transaction, where it needs no extra `fsync`.
    ///
    /// Concurrent calls with the same statement are combined. The statement reads their rows from
    /// `ROWS`, in a JSON column named `value`: `INSERT INTO notes SELECT value ->> 'text' FROM
    /// ROWS`. Of rows that have the same integer `id` field, only the last is passed.
    ///
    /// The statement should be idempotent, because it is repeated after a connection error.
    ///
    /// # Errors
    ///
    /// If the call times out. A statement that the database rejects is retried until then, and
    /// fails the other calls in its transaction too.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the statement may still run.
    pub async fn write(&self, statement: &'static str, row: Value) -> Result<()> {
        self.execute(statement, row).await?;
        Ok(())
    }

    async fn execute(&self, statement: &'static str, row: Value) -> Result<Vec<String>> {
        self.writer.submit(statement, row, self.writer.policy.call_timeout()).await
    }
}

impl<T> Clone for JobQueue<T> {
    fn clone(&self) -> Self {
        Self { writer: self.writer.clone(), body_type: PhantomData }
    }
}

impl<T> Lease<T> {
    /// Returns the job's ID, which is the same in every attempt. Use it to detect duplicates.
    pub fn id(&self) -> i64 {
        self.claim.id
    }

    /// Returns the number of this attempt, starting at 1.
    pub fn attempt(&self) -> u32 {
        self.claim.attempt
    }

    /// Returns the ordering key that the job was pushed with.
    pub fn ordering_key(&self) -> Option<&str> {
        self.claim.ordering_key.as_deref()
    }

    /// Marks the job as done. Returns `false` if the lease expired and another worker took it.
    ///
    /// # Errors
    ///
    /// If the database is unavailable for longer than both `key_retention` and the call timeout.
    ///
    /// # Cancel safety
    ///
    /// Once the future has been polled, the job is marked as done even if the future is dropped.
    /// Dropping it before that drops the lease, which counts as a failed attempt.
    pub async fn done(mut self) -> Result<bool> {
        self.claim.on_drop = None;
        self.claim.update(Update::Done).await
    }

    /// Restarts the lease from now. Returns `false` if it expired and the job was lost.
    ///
    /// # Errors
    ///
    /// If the call times out.
    ///
    /// # Cancel safety
    ///
    /// Once the future has been polled, the lease is renewed even if the future is dropped.
    pub async fn renew(&self) -> Result<bool> {
        self.claim.update(Update::Renew).await
    }

    /// Fails this attempt, and retries after `delay` instead of the policy's backoff.
    pub fn retry_after(mut self, delay: Duration) {
        self.claim.fail_on_drop(delay);
    }
}

impl<T> Deref for Lease<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.body
    }
}

impl From<Priority> for Options {
    fn from(priority: Priority) -> Self {
        Self { priority, delay: Duration::ZERO, idempotency_key: None, ordering_key: None }
    }
}

impl Policy {
    pub(super) fn call_timeout(&self) -> Duration {
        self.lease.max(Duration::from_secs(10))
    }

    /// Returns the delay after the given attempt has failed.
    fn backoff(&self, attempt: u32) -> Duration {
        let factor = 2_u32.saturating_pow(attempt - 1);
        let limit = self.retry_delay.max(MAX_BACKOFF);
        self.retry_delay.saturating_mul(factor).min(limit)
    }
}

/// A row that this process has leased. Dropping the claim gives the job back.
#[derive(Debug)]
pub(super) struct Claim {
    pub(super) id: i64,
    pub(super) attempt: u32,
    pub(super) fencing_token: i64,
    pub(super) ordering_key: Option<String>,
    pub(super) json: String,
    pub(super) on_drop: Option<Update>,
    pub(super) writer: WriterHandle,
}

/// What can happen to a leased job.
#[derive(Clone, Copy, Debug)]
pub(super) enum Update {
    Done,
    Renew,
    RetryAfter(Duration),
    DeadLetter,
    /// The job never reached a worker, so the attempt does not count.
    Unclaim,
}

impl Claim {
    fn fail_on_drop(&mut self, retry_delay: Duration) {
        self.on_drop = if self.attempt < self.writer.policy.max_attempts {
            Some(Update::RetryAfter(retry_delay))
        } else {
            Some(Update::DeadLetter)
        };
    }

    /// Submits the update immediately. The future tells whether the job was still ours.
    fn update(&self, update: Update) -> impl Future<Output = Result<bool>> + use<> {
        let policy = self.writer.policy;
        let retention = policy.key_retention.max(policy.call_timeout());

        let (state, delay) = match update {
            Update::Done => ("done", retention),
            Update::Renew => ("away", policy.lease),
            Update::RetryAfter(delay) => ("away", delay),
            Update::DeadLetter => ("dead", Duration::ZERO),
            Update::Unclaim => ("away", Duration::ZERO),
        };
        let row = json!({
            "id": self.id,
            "token": self.fencing_token,
            "line": self.ordering_key,
            "state": state,
            "delay": millis(delay),
            "refund": i64::from(matches!(update, Update::Unclaim)),
        });

        // Giving up on `Done` means that the job runs twice, so it is retried for longer.
        let timeout = if state == "done" { retention } else { policy.call_timeout() };
        let reply = self.writer.submit(sql::UPDATE_JOBS, row, timeout);
        async {
            let updated_rows = reply.await?;
            Ok(!updated_rows.is_empty())
        }
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        if let Some(update) = self.on_drop {
            // If the update fails, the job comes back when its lease expires.
            drop(self.update(update));
        }
    }
}

fn check_key(key: Option<&str>) -> Result<(), Error> {
    if key.is_some_and(|key| key.len() > MAX_KEY_BYTES || key.contains('\0')) {
        let message = "a key must be at most 1,000 bytes long and must not contain a NUL";
        return Err(Error::InvalidArgument(message.into()));
    }
    Ok(())
}
