//! Fan-out with worker tasks that send their results to the caller over a channel.
//!
//! Each worker runs one job at a time, so the number of workers is the concurrency limit. With each
//! result it sends a reply channel, on which the caller sends its next job. When no items are left,
//! the caller drops the reply channel, and the worker exits. The last exit closes the result channel.
//!
//! Jobs are not queued in advance, because calling `work` may already start a timeout or a request.

use std::panic::{AssertUnwindSafe, resume_unwind};
use std::thread;

use futures_util::FutureExt;
use tokio::sync::{Semaphore, mpsc, oneshot};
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
/// use fan_out::channel::fan_out;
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

    let mut items = items.into_iter().fuse().enumerate();
    let mut results = Vec::new();
    // Each worker sends at most one report at a time, so sending never has to wait.
    let (report_sender, mut reports) = mpsc::channel(limit.min(Semaphore::MAX_PERMITS));

    // Dropping the set aborts the workers.
    let mut workers = JoinSet::new();
    for (index, item) in items.by_ref().take(limit) {
        results.push(None);
        workers.spawn(run_worker(Job { index, future: work(item) }, report_sender.clone()));

        // Lets other tasks run now and then, even if the limit is very large.
        consume_budget().await;
    }
    drop(report_sender);

    while let Some(report) = reports.recv().await {
        match report.result {
            Ok(result) => results[report.index] = Some(result),
            Err(panic) => resume_unwind(panic),
        }
        if let Some((index, item)) = items.next() {
            results.push(None);
            // If the worker is gone, the missing result is noticed below.
            let _ = report.next_job.send(Job { index, future: work(item) });
        }
    }
    results.into_iter().map(|result| result.expect("the runtime has shut down")).collect()
}

struct Job<Fut> {
    index: usize,
    future: Fut,
}

/// What a worker sends when it has finished a job.
struct Report<Fut, T> {
    index: usize,
    result: thread::Result<T>,
    next_job: oneshot::Sender<Job<Fut>>,
}

async fn run_worker<Fut: Future>(
    mut job: Job<Fut>,
    reports: mpsc::Sender<Report<Fut, Fut::Output>>,
) {
    loop {
        let result = AssertUnwindSafe(job.future).catch_unwind().await;

        let (next_job, reply) = oneshot::channel();
        // If the caller is gone, the report is dropped, which closes the reply channel too.
        let _ = reports.send(Report { index: job.index, result, next_job }).await;

        let Ok(received) = reply.await else { return };
        job = received;
    }
}
