//! Fan-out with worker tasks that receive items from one channel and send results into another.
//!
//! Each worker handles one item at a time, so the number of workers is the concurrency limit. The
//! result channel has capacity for every result, so a slow consumer never blocks a worker. It
//! closes when the last worker exits.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::thread;

use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, StreamExt};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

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
    while let Some(result) = run.results.recv().await {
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
        let result = run.results.recv().await?;
        Some((result, run))
    });
    results.fuse().boxed()
}

/// A fan-out in progress. Dropping it aborts the workers.
struct Run<T> {
    workers: JoinSet<()>,
    results: mpsc::Receiver<(usize, thread::Result<T>)>,
}

impl<T: Send + 'static> Run<T> {
    fn start<I, F>(
        items: impl IntoIterator<Item = I>,
        limit: usize,
        work: impl Fn(I) -> F + Send + Sync + 'static,
    ) -> Self
    where
        I: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        assert!(limit > 0, "the limit must be at least 1: use `usize::MAX` for no limit");

        let items: Vec<I> = items.into_iter().collect();
        let count = items.len();

        // Unlike tokio's channel, crossbeam's can have several receivers. It is filled before the
        // workers start, so they never block on it.
        let (item_sender, queue) = crossbeam_channel::bounded(count);
        for indexed_item in items.into_iter().enumerate() {
            item_sender.send(indexed_item).expect("the receiver is still in scope");
        }

        // tokio rejects a capacity of 0.
        let (result_sender, results) = mpsc::channel(count.max(1));
        let work = Arc::new(work);
        let mut workers = JoinSet::new();
        for _ in 0..limit.min(count) {
            workers.spawn(run_worker(queue.clone(), result_sender.clone(), Arc::clone(&work)));
        }
        Self { workers, results }
    }
}

async fn run_worker<I, F: Future>(
    queue: crossbeam_channel::Receiver<(usize, I)>,
    results: mpsc::Sender<(usize, thread::Result<F::Output>)>,
    work: Arc<impl Fn(I) -> F>,
) {
    while let Ok((index, item)) = queue.try_recv() {
        // `work` is called inside the async block, so that a panic in the call is caught too.
        let result = AssertUnwindSafe(async { work(item).await }).catch_unwind().await;

        // Sending fails if the caller has cancelled the fan-out.
        let Ok(()) = results.send((index, result)).await else { return };
    }
}
