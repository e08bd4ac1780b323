//! A thread pool built on a bounded channel.
//!
//! Callers send jobs into the channel and every worker receives from it. The channel does all the
//! synchronization: a full channel blocks callers (backpressure), an empty one blocks workers, and
//! dropping the sender tells the workers to exit once the queue is drained. Each result comes back
//! through a one-shot channel of its own, so a worker never waits to deliver it.

use std::any::Any;
use std::error::Error;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle, ThreadId};
use std::{fmt, io};

use crossbeam_channel::{Receiver, Sender, bounded};

/// A fixed number of worker threads that run jobs from a bounded queue.
///
/// Dropping the pool blocks until all queued jobs have run and the workers have exited. If one of
/// the pool's own jobs drops it, the workers finish the queue in the background instead.
#[derive(Debug)]
pub struct Pool {
    /// `None` only while the pool is being dropped.
    jobs: Option<Sender<Box<dyn Run>>>,
    busy: Arc<AtomicUsize>,
    workers: Vec<JoinHandle<()>>,
    worker_ids: WorkerIds,
}

/// The result of a submitted job. Call [`join`](Self::join) on it, or `.await` it in async code.
///
/// Dropping the handle does not cancel the job.
pub struct Handle<T> {
    /// The mutex is never locked. It only makes the handle `Sync`, which the receiver is not.
    result: Mutex<oneshot::Receiver<thread::Result<T>>>,
    worker_ids: WorkerIds,
}

/// The error that [`Pool::try_submit`] returns when the queue is full. It contains the job.
pub struct QueueFull<F>(pub F);

impl Pool {
    /// Starts `workers` threads that share a queue of up to `capacity` waiting jobs.
    ///
    /// # Errors
    ///
    /// If the operating system refuses to start a thread.
    ///
    /// # Panics
    ///
    /// If `workers` or `capacity` is 0. The queue is allocated up front, so a huge `capacity`
    /// panics too, or runs out of memory.
    pub fn new(workers: usize, capacity: usize) -> io::Result<Self> {
        Self::with_name("worker", workers, capacity)
    }

    /// Starts a pool whose threads are named `{name}-0`, `{name}-1` and so on.
    ///
    /// The names appear in panic messages, debuggers and profilers.
    ///
    /// # Errors
    ///
    /// If the operating system refuses to start a thread.
    ///
    /// # Panics
    ///
    /// In the same cases as [`new`](Self::new), or if `name` contains a null byte.
    pub fn with_name(name: &str, workers: usize, capacity: usize) -> io::Result<Self> {
        assert!(workers > 0, "a pool needs at least one worker");
        assert!(capacity > 0, "a pool needs a capacity of at least one job");

        // An early return drops the sender, which stops the workers started so far.
        let (sender, receiver) = bounded(capacity);
        let busy = Arc::new(AtomicUsize::new(0));
        let mut threads = Vec::new();
        for index in 0..workers {
            let jobs = receiver.clone();
            let busy = Arc::clone(&busy);
            let builder = thread::Builder::new().name(format!("{name}-{index}"));
            let worker = builder.spawn(move || run_worker(&jobs, &busy))?;
            threads.push(worker);
        }

        let worker_ids = WorkerIds::of(&threads);
        Ok(Self { jobs: Some(sender), busy, workers: threads, worker_ids })
    }

    /// Queues a job, blocking while the queue is full.
    ///
    /// # Panics
    ///
    /// If called from a job of this pool. Only workers take jobs from the queue, so workers that
    /// block on it can deadlock. Use [`try_submit`](Self::try_submit) there.
    pub fn submit<F, T>(&self, job: F) -> Handle<T>
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        assert!(!self.worker_ids.contains_current(), "use `try_submit` in a job of the same pool");

        let (sender, receiver) = oneshot::channel();
        let task = Box::new(Task { job, result: sender });
        self.sender().send(task).expect("workers outlive the sender");
        Handle { result: Mutex::new(receiver), worker_ids: self.worker_ids.clone() }
    }

    /// Queues a job without blocking.
    ///
    /// # Errors
    ///
    /// If the queue is full. The error contains the job, so you can run it yourself or try again.
    pub fn try_submit<F, T>(&self, job: F) -> Result<Handle<T>, QueueFull<F>>
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        let (sender, receiver) = oneshot::channel();
        let task = Box::new(Task { job, result: sender });
        if let Err(full) = self.sender().try_send(task) {
            let task: Box<dyn Any> = full.into_inner();
            let task = task.downcast::<Task<F, T>>().expect("the channel returns what was sent");
            return Err(QueueFull(task.job));
        }
        Ok(Handle { result: Mutex::new(receiver), worker_ids: self.worker_ids.clone() })
    }

    /// Returns the number of jobs that are waiting for a worker.
    pub fn queued(&self) -> usize {
        self.sender().len()
    }

    /// Returns the number of workers that are running a job or delivering its result.
    pub fn busy(&self) -> usize {
        self.busy.load(Ordering::Relaxed)
    }

    fn sender(&self) -> &Sender<Box<dyn Run>> {
        self.jobs.as_ref().expect("the sender is only taken in `drop`")
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        // Closing the channel makes each worker exit once the queue is empty.
        self.jobs = None;

        // A job may hold the last `Arc<Pool>`, and a thread cannot join itself.
        if self.worker_ids.contains_current() {
            return;
        }
        for worker in self.workers.drain(..) {
            let _ = worker.join();
        }
    }
}

impl<T> Handle<T> {
    /// Blocks until the job has finished and returns its result.
    ///
    /// # Errors
    ///
    /// The panic payload, if the job panicked.
    ///
    /// # Panics
    ///
    /// If called from a job of the same pool, because all workers could end up waiting for jobs
    /// that are still queued. For nested parallelism, use rayon.
    pub fn join(self) -> thread::Result<T> {
        self.into_receiver().recv().expect("every queued job runs")
    }

    fn into_receiver(self) -> oneshot::Receiver<thread::Result<T>> {
        assert!(!self.worker_ids.contains_current(), "a job must not wait for its own pool");
        self.result.into_inner().expect("the mutex is never locked")
    }
}

impl<T: Send + 'static> IntoFuture for Handle<T> {
    type Output = thread::Result<T>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    /// Waits like [`join`](Self::join), but without blocking the thread. It works on any runtime.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future discards the result. The job still runs.
    fn into_future(self) -> Self::IntoFuture {
        let receiver = self.into_receiver();
        Box::pin(async move { receiver.await.expect("every queued job runs") })
    }
}

impl<T> fmt::Debug for Handle<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Handle").finish_non_exhaustive()
    }
}

impl<F> fmt::Debug for QueueFull<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("QueueFull").finish_non_exhaustive()
    }
}

impl<F> fmt::Display for QueueFull<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the job queue is full")
    }
}

impl<F> Error for QueueFull<F> {}

fn run_worker(jobs: &Receiver<Box<dyn Run>>, busy: &AtomicUsize) {
    for task in jobs {
        busy.fetch_add(1, Ordering::Relaxed);
        // A task catches its job's panic. This catches an unwanted result that panics when dropped.
        let _ = catch_unwind(AssertUnwindSafe(|| task.run()));
        busy.fetch_sub(1, Ordering::Relaxed);
    }
}

/// A job together with the channel for its result.
struct Task<F, T> {
    job: F,
    result: oneshot::Sender<thread::Result<T>>,
}

/// Lets tasks of different types share a queue. Unlike a boxed closure, a boxed task can be
/// downcast, which is how `try_submit` gets a rejected job back.
trait Run: Any + Send {
    fn run(self: Box<Self>);
}

impl<F, T> Run for Task<F, T>
where
    F: FnOnce() -> T + Send + 'static,
    T: Send + 'static,
{
    fn run(self: Box<Self>) {
        let result = catch_unwind(AssertUnwindSafe(self.job));
        // Sending fails if the handle was dropped, in which case the result is not needed.
        let _ = self.result.send(result);
    }
}

/// The IDs of a pool's threads, by which it recognizes calls from its own jobs.
#[derive(Clone, Debug)]
struct WorkerIds(Arc<[ThreadId]>);

impl WorkerIds {
    fn of(workers: &[JoinHandle<()>]) -> Self {
        Self(workers.iter().map(|worker| worker.thread().id()).collect())
    }

    fn contains_current(&self) -> bool {
        self.0.contains(&thread::current().id())
    }
}
