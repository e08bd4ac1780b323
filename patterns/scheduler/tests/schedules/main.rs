//! Runs the scheduler under every thread schedule with up to two preemptions.
//!
//! The `extern crate` lines replace the real threads, locks and channels with the checker's, and
//! the variants are compiled from their source files so that the replacement applies to them.
//! Every variant must pass the same tests, so `guarantees.rs` is compiled once per variant.

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]
#![allow(dead_code, unreachable_pub, reason = "the variants' public items are private here")]

extern crate interleave as parking_lot;
extern crate interleave as std;
extern crate self as tokio;

// The sources' `tokio::` paths resolve to this crate: `tokio::sync` to this import, and
// `tokio::time` and `tokio::task` to the modules at the end of the file.
use shuttle_tokio::sync;

#[path = "."]
mod channel {
    use crate::trigger;
    mod guarantees;
    #[path = "../../src/channel.rs"]
    pub mod variant;
}

#[path = "."]
mod lock {
    use crate::trigger;
    mod guarantees;
    #[path = "../../src/lock.rs"]
    pub mod variant;
}

#[path = "../../src/trigger.rs"]
mod trigger;

/// Time never passes, so each job runs once and a lost wakeup shows up as a deadlock.
mod time {
    use std::time::Duration;

    pub use interleave::models::time::Instant;

    pub async fn timeout<F: Future>(_duration: Duration, future: F) -> Option<F::Output> {
        Some(future.await)
    }
}

/// The checker's model of `tokio::task`, with a more complete `JoinSet`.
mod task {
    use futures_util::FutureExt;
    use shuttle_tokio::task::JoinError;
    pub use shuttle_tokio::task::{coop, yield_now};

    /// Adds `try_join_next`, which the checker's `JoinSet` lacks.
    #[derive(Debug, Default)]
    pub struct JoinSet<T>(shuttle_tokio::task::JoinSet<T>);

    impl JoinSet<()> {
        pub fn new() -> Self {
            Self::default()
        }

        pub fn is_empty(&self) -> bool {
            self.0.is_empty()
        }

        pub fn spawn(&mut self, task: impl Future<Output = ()> + Send + 'static) {
            self.0.spawn(task);
        }

        pub async fn join_next(&mut self) -> Option<Result<(), JoinError>> {
            self.0.join_next().await
        }

        pub fn try_join_next(&mut self) -> Option<Result<(), JoinError>> {
            self.join_next().now_or_never().flatten()
        }
    }
}
