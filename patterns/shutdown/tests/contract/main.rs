//! Tests of the shutdown's guarantees.
//!
//! Every variant must pass the same tests, so each test file is compiled once per variant and
//! imports that variant as `super::variant`. (`#[path = "."]` finds the files in this folder.)
//! The variants report unfinished tasks differently, so each has a `finish` that counts them.

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]
#![allow(clippy::disallowed_methods, reason = "the tests sleep on a paused clock")]

use std::future::pending;
use std::time::Duration;

#[path = "."]
mod channel {
    use shutdown::channel as variant;
    mod cancellation;
    mod guarantees;
    mod stress;

    async fn finish(shutdown: &variant::Shutdown, timeout: std::time::Duration) -> usize {
        shutdown.finish(timeout).await
    }
}

#[path = "."]
mod lock {
    use shutdown::lock as variant;
    mod cancellation;
    mod guarantees;
    mod stress;

    async fn finish(shutdown: &variant::Shutdown, timeout: std::time::Duration) -> usize {
        shutdown.finish(timeout).await.len()
    }
}

mod mistakes;
mod signals;
#[cfg(feature = "tokio-util")]
mod token;

#[tokio::test(start_paused = true)]
async fn the_lock_variant_names_unfinished_tasks_oldest_first() {
    let shutdown = shutdown::lock::Shutdown::new();
    let ends = shutdown.spawn("ends", async {});
    shutdown.spawn("server", pending::<()>());
    ends.await.unwrap();
    shutdown.spawn("client", pending::<()>());
    shutdown.spawn("client", pending::<()>());

    assert_eq!(shutdown.finish(Duration::from_secs(1)).await, ["server", "client", "client"]);
}
