//! Tests of the pool's guarantees, on real threads.

mod cancellation;
mod guarantees;
mod mistakes;
mod stress;

use std::time::Duration;

/// How long a test waits for something that should happen at once.
const TIMEOUT: Duration = Duration::from_mins(1);

async fn without_hanging<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(TIMEOUT, future).await.expect("it hangs")
}
