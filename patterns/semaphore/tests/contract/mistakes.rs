//! A wrong way to put a timeout on work that waits for a permit.
//!
//! The clock is paused. The test passes by showing the damage in its last assertion.

#![expect(clippy::disallowed_methods, reason = "this test sleeps on tokio's paused clock")]

use std::time::Duration;

use semaphore::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{error::Elapsed, sleep, timeout};

const WORK: Duration = Duration::from_millis(100);
const MAX_WAIT: Duration = Duration::from_millis(200);
const TIMEOUT: Duration = Duration::from_secs(1);

/// Starts calls twice as fast as one permit can serve them, and counts those that succeed.
///
/// The overload lasts a minute, which is enough time for 600 of the 1,200 calls.
async fn completed_under_overload<F>(call: fn(Semaphore) -> F) -> usize
where
    F: Future<Output = Result<(), Elapsed>> + Send + 'static,
{
    let limit = Semaphore::new(1);
    let mut calls = JoinSet::new();
    for _ in 0..1200 {
        calls.spawn(call(limit.clone()));
        sleep(WORK / 2).await;
    }
    let results = calls.join_all().await;
    results.iter().filter(|result| result.is_ok()).count()
}

/// One timeout covers both the wait for a permit and the work.
///
/// Once the queue is long enough, each call gets its permit just before its time is up, and is
/// cancelled halfway. Give the wait a short timeout of its own.
#[tokio::test(start_paused = true)]
async fn one_timeout_for_wait_and_work_completes_almost_nothing() {
    /// The mistake: the wait uses up the time that the work needs.
    async fn with_one_timeout(limit: Semaphore) -> Result<(), Elapsed> {
        let wait_and_work = async {
            let _permit = limit.acquire().await;
            sleep(WORK).await;
        };
        timeout(TIMEOUT, wait_and_work).await
    }

    /// The fix: a call that gets a permit still has all of its time.
    async fn with_two_timeouts(limit: Semaphore) -> Result<(), Elapsed> {
        let _permit = timeout(MAX_WAIT, limit.acquire()).await?;
        timeout(TIMEOUT, sleep(WORK)).await
    }

    let completed = completed_under_overload(with_two_timeouts).await;
    assert!(completed >= 600, "{completed} calls completed");

    let completed = completed_under_overload(with_one_timeout).await;
    assert!(completed <= 20, "{completed} calls completed");
}
