//! Whole services on real disks and over TCP, with links that the tests can block.

mod cluster;
mod forks;
mod identity;
mod links;
mod list;
mod members;
mod operation;
mod operator;
mod requests;

use std::time::Duration;

use tokio::time::{interval, timeout};

/// How long a test waits for something that must happen.
const TIMEOUT: Duration = Duration::from_secs(40);
/// How long a test watches for something that must not happen.
const BRIEFLY: Duration = Duration::from_millis(300);

/// Awaits a future, and panics if that takes longer than [`TIMEOUT`].
async fn within<T>(future: impl Future<Output = T>) -> T {
    timeout(TIMEOUT, future).await.expect("it timed out")
}

/// Polls until the condition is true, and panics if that takes longer than [`TIMEOUT`].
async fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let mut ticks = interval(Duration::from_millis(5));
    let wait = async {
        while !condition() {
            ticks.tick().await;
        }
    };
    timeout(TIMEOUT, wait).await.unwrap_or_else(|_| panic!("timed out before {what}"));
}
