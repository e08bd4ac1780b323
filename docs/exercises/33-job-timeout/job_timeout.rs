//! A worker calls `run_next` in a loop. If no job comes for a minute, the function returns, so that
//! the worker can report that it is still alive. Sometimes a job is taken from the queue and never
//! finished.
//!
//! Fix `run_next`. It must start one job as soon as that arrives, and return as soon as it has
//! finished. If the queue is closed and empty, it may return early. The future must be `Send`, and
//! must wait without polling in a loop or blocking its thread.

use std::time::Duration;

use tokio::sync::mpsc::Receiver;
use tokio::time::timeout;

const MINUTE: Duration = Duration::from_mins(1);

/// Runs the next job, or returns after a minute without one.
pub async fn run_next(queue: &mut Receiver<u32>, run: impl AsyncFn(u32)) {
    let work = async {
        if let Some(job) = queue.recv().await {
            run(job).await;
        }
    };
    // `timeout` returns the result of the future, or an error if that takes too long.
    _ = timeout(MINUTE, work).await;
}
