//! A keyed queue in which one task, the dispatcher, decides which jobs may run.
//!
//! The dispatcher sends only the oldest unfinished job of each key into the channel that the workers
//! receive from. The others wait in the key's backlog, where they occupy no worker. When a worker
//! reports a job as finished, the next one of its key goes to the back of that channel, so the keys
//! take turns. The dispatcher handles one message at a time, so no job can arrive between finding a
//! backlog empty and removing its key.
//!
//! The channels are unbounded, because neither `Drop` nor the dispatcher may wait. Backpressure
//! comes from a semaphore, of which every job holds a permit until it is finished.

use std::collections::{HashMap, VecDeque};
use std::error::Error;
use std::fmt;
use std::hash::Hash;
use std::ops::{Deref, DerefMut};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore, oneshot};

const DISPATCHER_GONE: &str = "a keyed queue must not outlive the runtime that it was created in";

/// The maximum numbers of unfinished jobs, including those that are running.
#[derive(Clone, Copy, Debug)]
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
/// Keys are hashed, compared, cloned and dropped by the dispatcher, so that must neither
/// block nor panic.
#[derive(Debug)]
pub struct KeyedQueue<K, T> {
    dispatcher: UnboundedSender<Message<K, T>>,
    /// Every unfinished job holds one of these permits.
    slots: Arc<Semaphore>,
    /// A tokio channel has a single receiver, so the workers take turns with it.
    ready: Arc<Mutex<UnboundedReceiver<Queued<K, T>>>>,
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

impl<K: Eq + Hash + Clone + Send + 'static, T: Send + 'static> KeyedQueue<K, T> {
    /// Creates an empty queue and spawns its dispatcher, which exits when the queue is dropped.
    ///
    /// # Panics
    ///
    /// If `per_key` is 0 or more than `total`, if `total` is more than `usize::MAX / 8`, or if
    /// called outside a tokio runtime.
    pub fn new(limits: Limits) -> Self {
        assert!(limits.per_key > 0, "`per_key` must be at least 1");
        assert!(limits.per_key <= limits.total, "`per_key` must not be more than `total`");

        let (sender, inbox) = mpsc::unbounded_channel();
        let (ready_sender, ready) = mpsc::unbounded_channel();
        let slots = Arc::new(Semaphore::new(limits.total));
        let dispatcher = Dispatcher {
            per_key: limits.per_key,
            ready: Some(ready_sender),
            backlogs: HashMap::new(),
            closed: false,
        };
        tokio::spawn(dispatcher.run(inbox));

        Self { dispatcher: sender, slots, ready: Arc::new(Mutex::new(ready)) }
    }

    /// Adds a job behind the others with the same key, waiting while the whole queue is full.
    ///
    /// # Errors
    ///
    /// If the queue is closed or the key is full. Waiting for a full key would hold up the jobs
    /// that the caller has for other keys.
    ///
    /// # Panics
    ///
    /// If the runtime that the queue was created in has shut down.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped before it completes, the job may or may not have been added, so
    /// pushing it again can run it twice. No capacity is lost.
    pub async fn push(&self, key: K, body: T) -> Result<(), PushError<T>> {
        let Ok(slot) = Arc::clone(&self.slots).acquire_owned().await else {
            return Err(PushError::Closed(body));
        };
        let job = Queued { key, body, slot };
        let (reply, result) = oneshot::channel();
        self.dispatcher.send(Message::Push { job, reply }).expect(DISPATCHER_GONE);
        result.await.expect(DISPATCHER_GONE)
    }

    /// Waits for a job whose key has no running job. Returns `None` once the queue is closed and
    /// all jobs have finished, so drop the previous job before you call this.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future loses no job. A future that is kept but not polled holds up all workers.
    pub async fn next(&self) -> Option<JobGuard<K, T>> {
        let Queued { key, body, slot } = self.ready.lock().await.recv().await?;
        let turn = Turn { key, dispatcher: self.dispatcher.clone() };
        Some(JobGuard { body, turn, _slot: slot })
    }

    /// Rejects new jobs, including those of callers that are waiting. Queued jobs still run.
    pub fn close(&self) {
        // Sending fails if the runtime has shut down, which stops the workers as well.
        let _ = self.dispatcher.send(Message::Close);
        self.slots.close();
    }
}

impl<K, T> Clone for KeyedQueue<K, T> {
    fn clone(&self) -> Self {
        Self {
            dispatcher: self.dispatcher.clone(),
            slots: Arc::clone(&self.slots),
            ready: Arc::clone(&self.ready),
        }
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
    dispatcher: UnboundedSender<Message<K, T>>,
}

impl<K: Eq + Hash + Clone, T> Drop for Turn<K, T> {
    fn drop(&mut self) {
        // Sending fails if the runtime has shut down, which discards the key's backlog anyway.
        let _ = self.dispatcher.send(Message::Finished(self.key.clone()));
    }
}

enum Message<K, T> {
    Push { job: Queued<K, T>, reply: oneshot::Sender<Result<(), PushError<T>>> },
    Finished(K),
    Close,
}

#[derive(Debug)]
struct Queued<K, T> {
    key: K,
    body: T,
    slot: OwnedSemaphorePermit,
}

struct Dispatcher<K, T> {
    per_key: usize,
    /// Dropped to stop the workers, once the queue is closed and all jobs have finished.
    ready: Option<UnboundedSender<Queued<K, T>>>,
    /// For every key with a ready or running job, the jobs that wait behind that one.
    backlogs: HashMap<K, VecDeque<Queued<K, T>>>,
    closed: bool,
}

impl<K: Eq + Hash + Clone, T> Dispatcher<K, T> {
    async fn run(mut self, mut inbox: UnboundedReceiver<Message<K, T>>) {
        while let Some(message) = inbox.recv().await {
            match message {
                Message::Push { job, reply } => {
                    let result = self.add(job);
                    // If the caller is gone, this drops a rejected job, whose `Drop` may panic.
                    let _ = catch_unwind(AssertUnwindSafe(|| drop(reply.send(result))));
                }
                Message::Finished(key) => self.finish(&key),
                Message::Close => self.closed = true,
            }
            if self.closed && self.backlogs.is_empty() {
                self.ready = None;
            }
        }
    }

    fn add(&mut self, job: Queued<K, T>) -> Result<(), PushError<T>> {
        if self.closed {
            return Err(PushError::Closed(job.body));
        }

        if let Some(backlog) = self.backlogs.get_mut(&job.key) {
            let unfinished = backlog.len() + 1;
            if unfinished == self.per_key {
                return Err(PushError::KeyFull(job.body));
            }
            backlog.push_back(job);
        } else {
            self.backlogs.insert(job.key.clone(), VecDeque::new());
            self.make_ready(job);
        }
        Ok(())
    }

    /// Makes the key's next job ready, or removes the key if it has none.
    fn finish(&mut self, key: &K) {
        let next = self.backlogs.get_mut(key).and_then(VecDeque::pop_front);
        if let Some(job) = next {
            self.make_ready(job);
        } else {
            self.backlogs.remove(key);
        }
    }

    fn make_ready(&self, job: Queued<K, T>) {
        let ready = self.ready.as_ref().expect("the sender is kept while there are jobs");
        // Sending fails if the queue was dropped, which discards its jobs.
        let _ = ready.send(job);
    }
}
