//! Solves the exercise `job-timeout`: waiting for a job with a timeout.
//!
//! The timeout covers only `recv`, which is cancel safe: if it is dropped, no job has left the
//! queue. The job runs outside the timeout, so the timeout cannot cancel it.

use std::time::Duration;

use tokio::sync::mpsc::Receiver;
use tokio::time::timeout;

const MINUTE: Duration = Duration::from_mins(1);

/// Runs the next job, or returns after a minute without one.
pub async fn run_next(queue: &mut Receiver<u32>, run: impl AsyncFn(u32)) {
    if let Ok(Some(job)) = timeout(MINUTE, queue.recv()).await {
        run(job).await;
    }
}
