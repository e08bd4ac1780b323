//! A job queue whose jobs are owned by one task, the dispatcher, and reached by messages.
//!
//! The dispatcher sorts jobs by priority and then by arrival. A worker asks for a job by sending a
//! reply channel and borrows it as a [`Lease`], whose `Drop` sends the job back unless it was
//! marked as done.
//!
//! The dispatcher's inbox is unbounded, because `Drop` cannot wait. Backpressure comes from a
//! semaphore permit, which every job holds until it is finished. Each priority has its own
//! semaphore, so a backlog cannot keep urgent jobs out.

use std::array;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

pub use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

const DISPATCHER_GONE: &str = "a job queue must not outlive the runtime that it was created in";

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
    policy: Policy,
    dispatcher: mpsc::UnboundedSender<Message<T>>,
    /// For each priority, one permit per job that still fits into the queue.
    slots: [Arc<Semaphore>; 3],
    dead_letter_sender: crossbeam_channel::Sender<T>,
    dead_letters: crossbeam_channel::Receiver<T>,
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

impl<T: Send + 'static> JobQueue<T> {
    /// Creates an empty queue and spawns its dispatcher, which exits when the queue is dropped.
    ///
    /// The current runtime must have timers enabled, as it does with `#[tokio::main]`.
    ///
    /// # Panics
    ///
    /// If `capacity` or `max_attempts` is 0, if `capacity` exceeds `usize::MAX >> 3`, or if called
    /// outside a tokio runtime.
    pub fn new(policy: Policy) -> Self {
        assert!(policy.capacity > 0, "a job queue needs a capacity of at least 1");
        assert!(policy.max_attempts > 0, "a job needs at least one attempt");

        let (sender, inbox) = mpsc::unbounded_channel();
        let slots = array::from_fn(|_| Arc::new(Semaphore::new(policy.capacity)));
        let (dead_letter_sender, dead_letters) = crossbeam_channel::unbounded();

        let dispatcher = Dispatcher {
            inbox,
            pushed: 0,
            ready: BTreeMap::new(),
            delayed: BTreeMap::new(),
            idle_workers: VecDeque::new(),
        };
        tokio::spawn(dispatcher.run());

        Self { policy, dispatcher: sender, slots, dead_letter_sender, dead_letters }
    }

    /// Adds a job, waiting while the queue is full for its priority.
    ///
    /// Callers that have to wait are admitted in order of arrival.
    ///
    /// # Panics
    ///
    /// If the runtime that the queue was created in has shut down.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped before it completes, the job is dropped and was not added. A future
    /// that is kept but not polled holds on to the slot that becomes free for it.
    pub async fn push(&self, priority: Priority, body: T) {
        let slots = Arc::clone(&self.slots[priority as usize]);
        let slot = slots.acquire_owned().await.expect("the semaphore is never closed");
        self.dispatcher.send(Message::Push { priority, body, slot }).expect(DISPATCHER_GONE);
    }

    /// Adds a job without waiting.
    ///
    /// # Errors
    ///
    /// Returns the job in [`TrySendError::Full`] if the queue is full for its priority. The queue
    /// is never closed.
    ///
    /// # Panics
    ///
    /// If the runtime that the queue was created in has shut down.
    pub fn try_push(&self, priority: Priority, body: T) -> Result<(), TrySendError<T>> {
        let slots = Arc::clone(&self.slots[priority as usize]);
        let Ok(slot) = slots.try_acquire_owned() else { return Err(TrySendError::Full(body)) };
        self.dispatcher.send(Message::Push { priority, body, slot }).expect(DISPATCHER_GONE);
        Ok(())
    }

    /// Leases the next job, waiting until one is ready.
    ///
    /// # Panics
    ///
    /// If the runtime that the queue was created in has shut down.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: a job that was already on its way returns to the queue, and no
    /// attempt is counted. A future that is kept but not polled holds on to that one job.
    pub async fn next(&self) -> Lease<T> {
        let (sender, reply) = oneshot::channel();
        let mut request = PendingRequest { queue: self, reply };
        self.dispatcher.send(Message::Next(sender)).expect(DISPATCHER_GONE);

        let job = (&mut request.reply).await.expect(DISPATCHER_GONE);
        Lease { queue: self.clone(), job: Some(job) }
    }

    /// Removes and returns the jobs that used up their attempts. Push them again to retry them.
    ///
    /// Dead letters do not count toward the capacity, but stay in memory until they are taken.
    pub fn take_dead_letters(&self) -> Vec<T> {
        self.dead_letters.try_iter().collect()
    }
}

impl<T> Clone for JobQueue<T> {
    fn clone(&self) -> Self {
        Self {
            policy: self.policy,
            dispatcher: self.dispatcher.clone(),
            slots: self.slots.clone(),
            dead_letter_sender: self.dead_letter_sender.clone(),
            dead_letters: self.dead_letters.clone(),
        }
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
        let queue = &self.queue;

        job.failures += 1;
        if job.failures < queue.policy.max_attempts {
            let due = Instant::now() + queue.policy.backoff(job.failures);
            // Sending only fails while the runtime shuts down, which discards all jobs anyway.
            let _ = queue.dispatcher.send(Message::Requeue { job, due });
        } else {
            queue.dead_letter_sender.send(job.body).expect("the queue owns a receiver");
        }
    }
}

/// Makes `next` cancel safe by returning a job that was sent but never received.
struct PendingRequest<'a, T> {
    queue: &'a JobQueue<T>,
    reply: oneshot::Receiver<Job<T>>,
}

impl<T> Drop for PendingRequest<'_, T> {
    fn drop(&mut self) {
        // Closed first, so that the dispatcher cannot send a job right after the check.
        self.reply.close();
        if let Ok(job) = self.reply.try_recv() {
            let _ = self.queue.dispatcher.send(Message::Requeue { job, due: Instant::now() });
        }
    }
}

enum Message<T> {
    Push { priority: Priority, body: T, slot: OwnedSemaphorePermit },
    Requeue { job: Job<T>, due: Instant },
    Next(oneshot::Sender<Job<T>>),
}

struct Dispatcher<T> {
    inbox: mpsc::UnboundedReceiver<Message<T>>,
    /// The number of jobs pushed so far.
    pushed: u64,
    ready: BTreeMap<Rank, Job<T>>,
    /// Jobs that came back, sorted by when their retry is due.
    delayed: BTreeMap<(Instant, Rank), Job<T>>,
    idle_workers: VecDeque<oneshot::Sender<Job<T>>>,
}

impl<T> Dispatcher<T> {
    async fn run(mut self) {
        loop {
            let next_retry = self.delayed.keys().next().map(|(due, _)| *due);
            let received = match next_retry {
                Some(due) => timeout_at(due, self.inbox.recv()).await,
                None => Ok(self.inbox.recv().await),
            };
            match received {
                Ok(Some(message)) => self.handle(message),
                Ok(None) => return,
                Err(_retry_is_due) => {}
            }

            self.promote_due_retries();
            self.hand_out_jobs();
        }
    }

    fn handle(&mut self, message: Message<T>) {
        match message {
            Message::Push { priority, body, slot } => {
                self.pushed += 1;
                let rank = Rank { priority: priority as u8, sequence: self.pushed };
                self.ready.insert(rank, Job { body, rank, failures: 0, _slot: slot });
            }
            Message::Requeue { job, due } => {
                self.delayed.insert((due, job.rank), job);
            }
            Message::Next(worker) => {
                // Cancelled requests would otherwise pile up while the queue is empty.
                self.idle_workers.retain(|worker| !worker.is_closed());
                self.idle_workers.push_back(worker);
            }
        }
    }

    fn promote_due_retries(&mut self) {
        while let Some(entry) = self.delayed.first_entry() {
            let (due, rank) = *entry.key();
            if due > Instant::now() {
                break;
            }
            self.ready.insert(rank, entry.remove());
        }
    }

    fn hand_out_jobs(&mut self) {
        while let Some(entry) = self.ready.first_entry() {
            let Some(worker) = self.idle_workers.pop_front() else { break };

            // A worker that has stopped waiting refuses the job, which keeps its place.
            let sent = worker.send(entry.remove());
            if let Err(job) = sent {
                self.ready.insert(job.rank, job);
            }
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
