//! Tests of `CpuPool` on real threads, and of well-known mistakes with CPU-bound work.

mod cancellation;
mod guarantees;
mod stress;
#[path = "mistakes.rs"]
mod wrong_on_purpose;

use std::time::Duration;

/// How long a test waits for something that should happen at once.
const TIMEOUT: Duration = Duration::from_mins(1);

/// Awaits a future, and fails the test instead of hanging if it does not complete.
async fn without_hanging<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(TIMEOUT, future).await.expect("the future did not complete in time")
}
