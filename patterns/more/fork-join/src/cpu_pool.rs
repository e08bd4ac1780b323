//! A bridge from async code to a rayon thread pool.
//!
//! The job runs on one of rayon's threads and sends its result through a one-shot channel. The
//! caller awaits that channel, so the runtime's threads stay free for other tasks.
//!
//! rayon's queue has no limit, so a semaphore decides how many jobs may enter it. The permit
//! belongs to the job and not to the caller: a running job cannot be stopped, and it must keep
//! counting against the limit after its caller has been cancelled.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::thread;

use rayon::{ThreadPool, ThreadPoolBuildError, ThreadPoolBuilder};
use tokio::sync::{Semaphore, oneshot};

/// Threads for CPU-bound jobs, which async code can await. Clones share the threads and the limit.
///
/// Dropping the last clone does not block. The threads exit when their jobs have finished.
#[derive(Clone, Debug)]
pub struct CpuPool {
    threads: Arc<ThreadPool>,
    permits: Arc<Semaphore>,
}

/// The size of a pool. The default is one thread and one job per core.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The number of threads that share the work of all jobs.
    pub threads: usize,
    /// The number of jobs that can be queued or running at once.
    pub max_jobs: usize,
}

impl Default for Limits {
    fn default() -> Self {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        Self { threads: cores, max_jobs: cores }
    }
}

impl CpuPool {
    /// Starts the pool's threads.
    ///
    /// # Errors
    ///
    /// If the operating system refuses to start a thread.
    ///
    /// # Panics
    ///
    /// If either limit is 0, or if `max_jobs` is more than [`Semaphore::MAX_PERMITS`].
    #[track_caller]
    pub fn new(limits: Limits) -> Result<Self, ThreadPoolBuildError> {
        let Limits { threads, max_jobs } = limits;
        assert!(threads > 0, "a pool needs at least one thread");
        assert!(max_jobs > 0, "a pool must accept at least one job");

        let threads = ThreadPoolBuilder::new()
            .num_threads(threads)
            .thread_name(|index| format!("cpu-{index}"))
            // Without a handler, rayon aborts the process on a panic that has no caller to go to,
            // such as one from dropping an unwanted result. The panic hook still reports it.
            .panic_handler(drop)
            .build()?;
        Ok(Self { threads: Arc::new(threads), permits: Arc::new(Semaphore::new(max_jobs)) })
    }

    /// Runs a job on the pool and returns its result.
    ///
    /// While the pool has `max_jobs` jobs, callers wait in order of arrival. Inside the job,
    /// `rayon::join` and parallel iterators use this pool's threads.
    ///
    /// # Panics
    ///
    /// If the job panics, the panic resumes in the caller. The pool stays usable.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped before the job has started, the job never runs. A job that has
    /// started runs to its end, and its result is discarded.
    pub async fn run<F, T>(&self, job: F) -> T
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        let permit = Arc::clone(&self.permits).acquire_owned().await;
        let permit = permit.expect("the semaphore is never closed");

        let (sender, receiver) = oneshot::channel();
        self.threads.spawn(move || {
            let _permit = permit;
            if sender.is_closed() {
                return;
            }
            let result = catch_unwind(AssertUnwindSafe(job));
            // Sending fails if the caller was cancelled, in which case the result is not needed.
            let _ = sender.send(result);
        });

        match receiver.await.expect("rayon runs every job that it has accepted") {
            Ok(value) => value,
            Err(panic) => resume_unwind(panic),
        }
    }
}
