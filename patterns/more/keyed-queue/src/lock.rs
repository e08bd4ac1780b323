//! A keyed queue built on a mutex, which protects a queue of ready jobs and a backlog per key.
//!
//! Only the oldest unfinished job of a key is ever ready or running. The others wait in the key's
//! backlog, where they occupy no worker. When a job finishes, the next one of its key moves to the
//! back of the ready queue, so the keys take turns.
//!
//! A key is in the map exactly as long as it has an unfinished job. Finding its backlog empty and
//! removing it happen under one lock, so no job can arrive in between.

use std::collections::{HashMap, VecDeque};
use std::error::Error;
use std::fmt;
use std::hash::Hash;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The maximum numbers of unfinished jobs, including those that are running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// At this number of jobs, [`KeyedQueue::push`] waits.
    pub total: usize,
    /// At this number of jobs with one key, [`KeyedQueue::push`] rejects further ones with that key.
    /// If it equals `total`, that never happens.
    pub per_key: usize,
}

impl Default for Limits {
    /// Allows 1,000 jobs in total, and 100 per key.
    fn default() -> Self {
        Self { total: 1_000, per_key: 100 }
    }
}

/// A queue that hands out the jobs of each key in order, one at a time.
///
/// Clones share the same queue. Dropping the last clone discards the jobs that have not started.
///
/// Keys are hashed, compared, cloned and dropped under the lock, so that must neither
/// block nor panic.
#[derive(Debug)]
pub struct KeyedQueue<K, T> {
    shared: Arc<Shared<K, T>>,
}

/// A running job, which dereferences to the value that was pushed.
///
/// Dropping this guard lets the next job with the same key start, whether or not the work has
/// succeeded. To move a value out of the job, store it in an `Option` and call `take`.
#[derive(Debug)]
#[must_use = "the key's next job can start as soon as this guard is dropped"]
pub struct JobGuard<K: Eq + Hash + Clone, T> {
    // Fields are dropped in this order. The key has free space by the time a waiting `push` gets
    // the slot, and both are released even if dropping the body panics.
    body: T,
    turn: Turn<K, T>,
    _slot: OwnedSemaphorePermit,
}

/// The reason why [`KeyedQueue::push`] rejected a job. It contains the job.
#[derive(PartialEq, Eq)]
pub enum PushError<T> {
    /// The key already has [`Limits::per_key`] unfinished jobs.
    KeyFull(T),
    /// The queue has been closed.
    Closed(T),
}

impl<K: Eq + Hash + Clone, T> KeyedQueue<K, T> {
    /// Creates an empty queue.
    ///
    /// # Panics
    ///
    /// If `per_key` is 0 or more than `total`, or if `total` is more than `usize::MAX / 8`.
    #[track_caller]
    pub fn new(limits: Limits) -> Self {
        assert!(limits.per_key > 0, "`per_key` must be at least 1");
        assert!(limits.per_key <= limits.total, "`per_key` must not be more than `total`");

        let state = State { ready: VecDeque::new(), backlogs: HashMap::new(), closed: false };
        let shared = Shared {
            per_key: limits.per_key,
            slots: Arc::new(Semaphore::new(limits.total)),
            ready_count: Semaphore::new(0),
            state: Mutex::new(state),
        };
        Self { shared: Arc::new(shared) }
    }

    /// Adds a job behind the others with the same key, waiting while the whole queue is full.
    ///
    /// # Errors
    ///
    /// If the queue is closed or the key is full. Waiting for a full key would hold up the jobs
    /// that the caller has for other keys.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped before it completes, the job is dropped and was not added.
    pub async fn push(&self, key: K, body: T) -> Result<(), PushError<T>> {
        let Ok(slot) = Arc::clone(&self.shared.slots).acquire_owned().await else {
            return Err(PushError::Closed(body));
        };
        self.shared.add(Queued { key, body, slot })
    }

    /// Waits for a job whose key has no running job. Returns `None` once the queue is closed and
    /// all jobs have finished, so drop the previous job before you call this.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future loses no job. A future that is kept but not polled can hold up one job.
    pub async fn next(&self) -> Option<JobGuard<K, T>> {
        let permit = self.shared.ready_count.acquire().await.ok()?;
        permit.forget();

        let queued = self.shared.state.lock().ready.pop_front();
        let Queued { key, body, slot } = queued.expect("there is a ready job for every permit");
        let turn = Turn { key, shared: Arc::clone(&self.shared) };
        Some(JobGuard { body, turn, _slot: slot })
    }

    /// Rejects new jobs, including those of callers that are waiting. Queued jobs still run.
    pub fn close(&self) {
        let mut state = self.shared.state.lock();
        state.closed = true;
        let drained = state.is_drained();
        drop(state);

        self.shared.slots.close();
        if drained {
            self.shared.ready_count.close();
        }
    }
}

impl<K, T> Clone for KeyedQueue<K, T> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared) }
    }
}

impl<K: Eq + Hash + Clone, T> JobGuard<K, T> {
    /// Returns the key that the job was pushed with.
    pub fn key(&self) -> &K {
        &self.turn.key
    }
}

impl<K: Eq + Hash + Clone, T> Deref for JobGuard<K, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.body
    }
}

impl<K: Eq + Hash + Clone, T> DerefMut for JobGuard<K, T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.body
    }
}

impl<T> fmt::Debug for PushError<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::KeyFull(_) => f.write_str("KeyFull(..)"),
            Self::Closed(_) => f.write_str("Closed(..)"),
        }
    }
}

impl<T> fmt::Display for PushError<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::KeyFull(_) => f.write_str("the key has too many unfinished jobs"),
            Self::Closed(_) => f.write_str("the queue is closed"),
        }
    }
}

impl<T> Error for PushError<T> {}

/// A key's turn to run a job, which ends when this guard is dropped.
#[derive(Debug)]
struct Turn<K: Eq + Hash + Clone, T> {
    key: K,
    shared: Arc<Shared<K, T>>,
}

impl<K: Eq + Hash + Clone, T> Drop for Turn<K, T> {
    fn drop(&mut self) {
        self.shared.finish(&self.key);
    }
}

#[derive(Debug)]
struct Shared<K, T> {
    per_key: usize,
    /// Every unfinished job holds one of these permits.
    slots: Arc<Semaphore>,
    /// Has one permit per ready job. Workers wait here, because a task cannot wait on a `Condvar`.
    ready_count: Semaphore,
    state: Mutex<State<K, T>>,
}

#[derive(Debug)]
struct State<K, T> {
    ready: VecDeque<Queued<K, T>>,
    /// For every key with a ready or running job, the jobs that wait behind that one.
    backlogs: HashMap<K, VecDeque<Queued<K, T>>>,
    closed: bool,
}

#[derive(Debug)]
struct Queued<K, T> {
    key: K,
    body: T,
    slot: OwnedSemaphorePermit,
}

impl<K: Eq + Hash + Clone, T> Shared<K, T> {
    fn add(&self, job: Queued<K, T>) -> Result<(), PushError<T>> {
        let mut state = self.state.lock();
        if state.closed {
            return Err(PushError::Closed(job.body));
        }

        if let Some(backlog) = state.backlogs.get_mut(&job.key) {
            let unfinished = backlog.len() + 1;
            if unfinished == self.per_key {
                return Err(PushError::KeyFull(job.body));
            }
            backlog.push_back(job);
        } else {
            state.backlogs.insert(job.key.clone(), VecDeque::new());
            state.ready.push_back(job);
            drop(state);
            self.ready_count.add_permits(1);
        }
        Ok(())
    }

    /// Makes the key's next job ready, or removes the key if it has none.
    fn finish(&self, key: &K) {
        let mut state = self.state.lock();
        let next = state.backlogs.get_mut(key).and_then(VecDeque::pop_front);
        if let Some(job) = next {
            state.ready.push_back(job);
            drop(state);
            self.ready_count.add_permits(1);
        } else {
            state.backlogs.remove(key);
            let drained = state.is_drained();
            drop(state);
            if drained {
                self.ready_count.close();
            }
        }
    }
}

impl<K, T> State<K, T> {
    fn is_drained(&self) -> bool {
        self.closed && self.backlogs.is_empty()
    }
}
