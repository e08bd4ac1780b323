//! A job queue built on a sorted map behind a mutex.
//!
//! Jobs are sorted by priority and then by arrival. A worker borrows a job as a [`Lease`], whose
//! `Drop` puts the job back unless it was marked as done. Every job holds a semaphore permit, which
//! bounds the queue. Each priority has its own semaphore, so a backlog cannot keep urgent jobs out.
//!
//! There is no background task. Idle workers sleep until the next retry is due, and all of them
//! are woken whenever a job is added. Waking only one would not be enough: it might be cancelled
//! while it is the only worker that knows about a retry.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;
use std::{array, mem};

use parking_lot::Mutex;
pub use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, timeout_at};

/// The backoff stops growing at about 30 years, so that adding it to an `Instant` cannot overflow.
const MAX_DELAY: Duration = Duration::from_hours(30 * 365 * 24);

/// How urgent a job is. A job is only handed out while no more urgent job is ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Priority {
    /// For the few jobs that must not wait behind a backlog.
    High = 0,
    /// For most jobs.
    Normal = 1,
    /// For jobs that can wait for as long as there is other work.
    Low = 2,
}

/// The limits of a queue and how it retries failed jobs.
#[derive(Clone, Copy, Debug)]
pub struct Policy {
    /// The maximum number of unfinished jobs of each priority, including those that are leased or
    /// await a retry.
    pub capacity: usize,
    /// The number of failed attempts after which a job is moved to the dead-letter queue.
    pub max_attempts: u32,
    /// The delay before the first retry. It doubles with every further failure.
    pub retry_delay: Duration,
}

impl Default for Policy {
    /// Allows 10,000 jobs of each priority, and five attempts within about 15 seconds.
    fn default() -> Self {
        Self { capacity: 10_000, max_attempts: 5, retry_delay: Duration::from_secs(1) }
    }
}

/// A bounded priority queue that retries failed jobs. Clones share the same queue.
#[derive(Debug)]
pub struct JobQueue<T> {
    shared: Arc<Shared<T>>,
}

/// A job that a worker is working on. It dereferences to the value that was pushed.
///
/// Dropping the lease without calling [`done`](Self::done) counts as a failed attempt.
#[derive(Debug)]
#[must_use = "dropping a lease counts as a failed attempt"]
pub struct Lease<T> {
    queue: JobQueue<T>,
    /// `None` only while the lease is ending.
    job: Option<Job<T>>,
}

impl<T> JobQueue<T> {
    /// Creates an empty queue.
    ///
    /// # Panics
    ///
    /// If `capacity` or `max_attempts` is 0, or `capacity` exceeds `usize::MAX >> 3`.
    #[track_caller]
    pub fn new(policy: Policy) -> Self {
        assert!(policy.capacity > 0, "a job queue needs a capacity of at least 1");
        assert!(policy.max_attempts > 0, "a job needs at least one attempt");

        let state = State {
            pushed: 0,
            ready: BTreeMap::new(),
            delayed: BTreeMap::new(),
            dead_letters: Vec::new(),
        };
        let shared = Shared {
            policy,
            slots: array::from_fn(|_| Arc::new(Semaphore::new(policy.capacity))),
            state: Mutex::new(state),
            job_added: Notify::new(),
        };
        Self { shared: Arc::new(shared) }
    }

    /// Adds a job, waiting while the queue is full for its priority.
    ///
    /// Callers that have to wait are admitted in order of arrival.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped before it completes, the job is dropped and was not added. A future
    /// that is kept but not polled holds on to the slot that becomes free for it.
    pub async fn push(&self, priority: Priority, body: T) {
        let slots = Arc::clone(&self.shared.slots[priority as usize]);
        let slot = slots.acquire_owned().await.expect("the semaphore is never closed");
        self.insert(priority, body, slot);
    }

    /// Adds a job without waiting.
    ///
    /// # Errors
    ///
    /// Returns the job in [`TrySendError::Full`] if the queue is full for its priority. The queue
    /// is never closed.
    pub fn try_push(&self, priority: Priority, body: T) -> Result<(), TrySendError<T>> {
        let slots = Arc::clone(&self.shared.slots[priority as usize]);
        let Ok(slot) = slots.try_acquire_owned() else { return Err(TrySendError::Full(body)) };
        self.insert(priority, body, slot);
        Ok(())
    }

    /// Leases the next job, waiting until one is ready.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: a job only leaves the queue when the future completes.
    pub async fn next(&self) -> Lease<T> {
        // Without this, a worker that always finds a job would never yield to other tasks.
        consume_budget().await;

        loop {
            // Created before the check, so that a job added right after it is not missed.
            let job_added = self.shared.job_added.notified();

            let next_retry = {
                let mut state = self.shared.state.lock();
                state.promote_due_retries();
                if let Some((_, job)) = state.ready.pop_first() {
                    return Lease { queue: self.clone(), job: Some(job) };
                }
                state.delayed.keys().next().map(|(due, _)| *due)
            };

            match next_retry {
                Some(due) => _ = timeout_at(due, job_added).await,
                None => job_added.await,
            }
        }
    }

    /// Removes and returns the jobs that used up their attempts. Push them again to retry them.
    ///
    /// Dead letters do not count toward the capacity, but stay in memory until they are taken.
    pub fn take_dead_letters(&self) -> Vec<T> {
        mem::take(&mut self.shared.state.lock().dead_letters)
    }

    fn insert(&self, priority: Priority, body: T, slot: OwnedSemaphorePermit) {
        let mut state = self.shared.state.lock();
        state.pushed += 1;
        let rank = Rank { priority: priority as u8, sequence: state.pushed };
        state.ready.insert(rank, Job { body, rank, failures: 0, _slot: slot });
        drop(state);

        self.shared.job_added.notify_waiters();
    }
}

impl<T> Clone for JobQueue<T> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared) }
    }
}

impl<T> Lease<T> {
    /// Marks the job as done, which removes it from the queue for good.
    pub fn done(mut self) {
        self.job = None;
    }
}

impl<T> Deref for Lease<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.job.as_ref().expect("the job is only taken when the lease ends").body
    }
}

impl<T> Drop for Lease<T> {
    fn drop(&mut self) {
        let Some(mut job) = self.job.take() else { return };
        let shared = &self.queue.shared;

        job.failures += 1;
        if job.failures < shared.policy.max_attempts {
            let due = Instant::now() + shared.policy.backoff(job.failures);
            shared.state.lock().delayed.insert((due, job.rank), job);
            shared.job_added.notify_waiters();
        } else {
            shared.state.lock().dead_letters.push(job.body);
        }
    }
}

#[derive(Debug)]
struct Shared<T> {
    policy: Policy,
    /// For each priority, one permit per job that still fits into the queue.
    slots: [Arc<Semaphore>; 3],
    state: Mutex<State<T>>,
    /// Notified when a job is added to `ready` or `delayed`.
    job_added: Notify,
}

#[derive(Debug)]
struct State<T> {
    /// The number of jobs pushed so far.
    pushed: u64,
    ready: BTreeMap<Rank, Job<T>>,
    /// Failed jobs, sorted by when their retry is due.
    delayed: BTreeMap<(Instant, Rank), Job<T>>,
    dead_letters: Vec<T>,
}

impl<T> State<T> {
    fn promote_due_retries(&mut self) {
        while let Some(entry) = self.delayed.first_entry() {
            let (due, rank) = *entry.key();
            if due > Instant::now() {
                break;
            }
            self.ready.insert(rank, entry.remove());
        }
    }
}

#[derive(Debug)]
struct Job<T> {
    body: T,
    rank: Rank,
    failures: u32,
    /// Dropping the job frees its slot.
    _slot: OwnedSemaphorePermit,
}

/// A job's place in the queue. The lowest rank goes first, and the fields are compared in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    priority: u8,
    sequence: u64,
}

impl Policy {
    /// Returns the delay before the next attempt of a job that has failed at least once.
    fn backoff(&self, failures: u32) -> Duration {
        let factor = 2_u32.saturating_pow(failures - 1);
        self.retry_delay.saturating_mul(factor).min(MAX_DELAY)
    }
}
