//! Fan-out with worker tasks that share a queue of items and a queue of results, each in a mutex.
//!
//! Each worker handles one item at a time, so the number of workers is the concurrency limit. A
//! lock is held only to push or pop, never while the work runs.

use std::collections::VecDeque;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::{mem, thread};

use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, StreamExt, future};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::task::coop::consume_budget;

/// Runs `work` on every item, at most `limit` at a time, and returns the results in item order.
///
/// If the work panics for an item, the result of that item is an `Err` with the panic payload.
///
/// # Panics
///
/// If `limit` is 0, if called outside a tokio runtime, or if the runtime shuts down first.
///
/// # Cancel safety
///
/// Dropping the future cancels the running work at its next `.await` and discards all results.
pub async fn fan_out<I, F>(
    items: impl IntoIterator<Item = I>,
    limit: usize,
    work: impl Fn(I) -> F + Send + Sync + 'static,
) -> Vec<thread::Result<F::Output>>
where
    I: Send + 'static,
    F: Future<Output: Send> + Send + 'static,
{
    let mut run = Run::start(items, limit, work);
    while let Some(exit) = run.workers.join_next().await {
        exit.expect("a worker was stopped before it finished");
    }

    let mut results = Vec::new();
    while let Some(result) = run.next().await {
        results.push(result);
    }
    results.sort_unstable_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}

/// Like [`fan_out`], but yields each result as soon as it is ready, with the index of its item.
///
/// The work starts immediately and continues while the stream is not polled. Dropping the stream
/// cancels it. If the runtime shuts down, the stream ends early.
///
/// # Panics
///
/// If `limit` is 0, or if called outside a tokio runtime.
///
/// # Cancel safety
///
/// Calling `next` on the stream is cancel safe. Dropping that future loses no result.
pub fn as_completed<I, F>(
    items: impl IntoIterator<Item = I>,
    limit: usize,
    work: impl Fn(I) -> F + Send + Sync + 'static,
) -> BoxStream<'static, (usize, thread::Result<F::Output>)>
where
    I: Send + 'static,
    F: Future<Output: Send> + Send + 'static,
{
    let run = Run::start(items, limit, work);
    let results = stream::unfold(run, async |mut run| {
        let result = run.next().await?;
        Some((result, run))
    });
    results.fuse().boxed()
}

/// A fan-out in progress. Dropping it aborts the workers.
struct Run<I, T> {
    workers: JoinSet<()>,
    shared: Arc<Shared<I, T>>,
}

struct Shared<I, T> {
    items: Mutex<VecDeque<(usize, I)>>,
    results: Mutex<VecDeque<(usize, thread::Result<T>)>>,
    result_added: Notify,
}

impl<I: Send + 'static, T: Send + 'static> Run<I, T> {
    fn start<F: Future<Output = T> + Send + 'static>(
        items: impl IntoIterator<Item = I>,
        limit: usize,
        work: impl Fn(I) -> F + Send + Sync + 'static,
    ) -> Self {
        assert!(limit > 0, "the limit must be at least 1: use `usize::MAX` for no limit");

        let items: VecDeque<_> = items.into_iter().enumerate().collect();
        let count = items.len();
        let shared = Arc::new(Shared {
            items: Mutex::new(items),
            results: Mutex::new(VecDeque::new()),
            result_added: Notify::new(),
        });

        let work = Arc::new(work);
        let mut workers = JoinSet::new();
        for _ in 0..limit.min(count) {
            workers.spawn(run_worker(Arc::clone(&shared), Arc::clone(&work)));
        }
        Self { workers, shared }
    }

    /// Waits for the next result. Returns `None` once all workers have exited and none is left.
    async fn next(&mut self) -> Option<(usize, thread::Result<T>)> {
        // Lets other tasks run now and then, even if a result is always ready.
        consume_budget().await;

        loop {
            let result = self.shared.results.lock().pop_front();
            if result.is_some() || self.workers.is_empty() {
                return result;
            }

            // `Notify` remembers a notification, so a result added just now is not missed.
            let result_added = pin!(self.shared.result_added.notified());
            let worker_exited = pin!(self.workers.join_next());
            future::select(result_added, worker_exited).await;
        }
    }
}

impl<I, T> Drop for Run<I, T> {
    fn drop(&mut self) {
        // An aborted worker runs on until it next has to wait, and must not start another item.
        // The items are dropped after the lock is released.
        let _items = mem::take(&mut *self.shared.items.lock());
    }
}

async fn run_worker<I, F: Future>(shared: Arc<Shared<I, F::Output>>, work: Arc<impl Fn(I) -> F>) {
    loop {
        // Lets other tasks run now and then, even if the work never waits.
        consume_budget().await;

        let next = shared.items.lock().pop_front();
        let Some((index, item)) = next else { return };

        // `work` is called inside the async block, so that a panic in the call is caught too.
        let result = AssertUnwindSafe(async { work(item).await }).catch_unwind().await;

        shared.results.lock().push_back((index, result));
        shared.result_added.notify_one();
    }
}
