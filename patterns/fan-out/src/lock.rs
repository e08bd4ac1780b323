//! Fan-out with worker tasks that share a queue of jobs and a vector of results behind a mutex.
//!
//! The caller adds a job whenever fewer than `limit` are unfinished, and there is a worker for each
//! of them. The lock is held only to add or take a job or to store a result, never while one runs.
//!
//! Jobs are not queued in advance, because calling `work` may already start a timeout or a request.

use std::collections::VecDeque;
use std::future::ready;
use std::mem;
use std::panic::resume_unwind;
use std::pin::pin;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::select;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::task::coop::consume_budget;

/// Runs `work` on every item, at most `limit` at a time, and returns the results in item order.
///
/// `work` is called in the caller's task, and the future that it returns runs in a worker task.
///
/// # Panics
///
/// If `limit` is 0, if the work panics, if called outside a tokio runtime, or if the runtime shuts
/// down first.
///
/// # Cancel safety
///
/// Dropping the future discards all results, and cancels the running work when it is next suspended.
///
/// # Examples
///
/// ```
/// use fan_out::lock::fan_out;
///
/// #[tokio::main]
/// async fn main() {
///     let squares = fan_out(1..=4, 2, async |number| number * number).await;
///     assert_eq!(squares, [1, 4, 9, 16]);
/// }
/// ```
pub async fn fan_out<Iter, Item, Fut, T>(
    items: impl IntoIterator<IntoIter = Iter>,
    limit: usize,
    mut work: impl FnMut(Item) -> Fut,
) -> Vec<T>
where
    Iter: Iterator<Item = Item>,
    Fut: Future<Output = T> + Send + 'static,
    T: Send + 'static,
{
    assert!(limit > 0, "the limit must be at least 1: use `usize::MAX` for no limit");

    let shared = Arc::new(Shared {
        state: Mutex::new(State { queue: VecDeque::new(), results: Vec::new(), unfinished: 0 }),
        job_added: Notify::new(),
        job_finished: Notify::new(),
    });

    // Dropping the set aborts the workers.
    let mut workers = JoinSet::new();
    for item in items {
        shared.add_job(work(item));
        if workers.len() < limit {
            workers.spawn(run_worker(Arc::clone(&shared)));
        }
        shared.wait_for_fewer_than(limit, &mut workers).await;
    }
    shared.wait_for_fewer_than(1, &mut workers).await;

    let results = mem::take(&mut shared.state.lock().results);
    results.into_iter().map(|result| result.expect("every job has finished")).collect()
}

struct Shared<Fut, T> {
    state: Mutex<State<Fut, T>>,
    job_added: Notify,
    job_finished: Notify,
}

struct State<Fut, T> {
    queue: VecDeque<Job<Fut>>,
    /// Has one slot for each job that has been added.
    results: Vec<Option<T>>,
    /// The number of jobs that are queued or running.
    unfinished: usize,
}

struct Job<Fut> {
    index: usize,
    future: Fut,
}

impl<Fut, T> Shared<Fut, T> {
    fn add_job(&self, future: Fut) {
        let mut state = self.state.lock();
        let index = state.results.len();
        state.results.push(None);
        state.queue.push_back(Job { index, future });
        state.unfinished += 1;
        drop(state);

        self.job_added.notify_one();
    }

    async fn take_job(&self) -> Job<Fut> {
        loop {
            // `Notify` remembers only one notification, so each worker registers before it checks.
            let mut job_added = pin!(self.job_added.notified());
            job_added.as_mut().enable();

            let job = self.state.lock().queue.pop_front();
            match job {
                Some(job) => return job,
                None => job_added.await,
            }
        }
    }

    fn finish_job(&self, index: usize, result: T) {
        let mut state = self.state.lock();
        state.results[index] = Some(result);
        state.unfinished -= 1;
        drop(state);

        self.job_finished.notify_one();
    }

    /// Waits until fewer than `count` jobs are unfinished, or resumes the panic of a worker.
    async fn wait_for_fewer_than(&self, count: usize, workers: &mut JoinSet<()>) {
        // Lets other tasks run now and then, even if the limit is very large.
        consume_budget().await;

        loop {
            let has_capacity = self.state.lock().unfinished < count;
            select! {
                // A panic is checked first, so that a steady flow of results cannot hide it.
                biased;
                Some(Err(error)) = workers.join_next() => {
                    assert!(error.is_panic(), "the runtime has shut down");
                    resume_unwind(error.into_panic());
                }
                () = ready(()), if has_capacity => return,
                () = self.job_finished.notified() => {}
            }
        }
    }
}

/// Runs jobs until one of them panics or the task is aborted.
async fn run_worker<Fut: Future>(shared: Arc<Shared<Fut, Fut::Output>>) {
    loop {
        let job = shared.take_job().await;
        let result = job.future.await;
        shared.finish_job(job.index, result);

        // Lets other tasks run now and then, even if the next job is always there already.
        consume_budget().await;
    }
}
