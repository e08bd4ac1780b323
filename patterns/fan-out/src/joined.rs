//! Fan-out inside the caller's task, built on `buffer_unordered`.
//!
//! Nothing is spawned, so the work may borrow from the caller and never outlives the call. In
//! return it uses only one core, and makes no progress while the caller does something else.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::thread;

use futures_util::{FutureExt, Stream, StreamExt, stream};
use tokio::task::coop::consume_budget;

/// Runs `work` on every item, at most `limit` at a time, and returns the results in item order.
///
/// If the work panics for an item, the result of that item is an `Err` with the panic payload.
///
/// # Panics
///
/// If `limit` is 0.
///
/// # Cancel safety
///
/// Dropping the future drops the running work and discards all results.
pub async fn fan_out<I, F: Future>(
    items: impl IntoIterator<Item = I>,
    limit: usize,
    work: impl Fn(I) -> F,
) -> Vec<thread::Result<F::Output>> {
    let mut results: Vec<_> = as_completed(items, limit, work).collect().await;
    results.sort_unstable_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}

/// Like [`fan_out`], but yields each result as soon as it is ready, with the index of its item.
///
/// The work makes progress only while the stream is polled, and dropping the stream cancels it.
/// Items are taken as they are needed, so the iterator may be infinite.
///
/// # Panics
///
/// If `limit` is 0.
///
/// # Cancel safety
///
/// Calling `next` on the stream is cancel safe. Dropping that future loses no result.
pub fn as_completed<I, F: Future>(
    items: impl IntoIterator<Item = I>,
    limit: usize,
    work: impl Fn(I) -> F,
) -> impl Stream<Item = (usize, thread::Result<F::Output>)> + Unpin {
    assert!(limit > 0, "the limit must be at least 1: use `usize::MAX` for no limit");

    let work = Arc::new(work);
    let run_one = move |(index, item)| {
        let work = Arc::clone(&work);
        async move {
            // `work` is called inside the async block, so that a panic in the call is caught too.
            let result = AssertUnwindSafe(async { work(item).await }).catch_unwind().await;
            (index, result)
        }
    };
    let results = stream::iter(items.into_iter().enumerate()).map(run_one).buffer_unordered(limit);

    // Lets other tasks run now and then, even if the work never waits. Inside `run_one` this would
    // take quadratic time with a large limit, because each yield would poll all unstarted items.
    Box::pin(results.then(|completed| async {
        consume_budget().await;
        completed
    }))
}
