//! Runs the scheduler under every thread schedule with up to two preemptions.
//!
//! The `extern crate` lines replace the real threads, tasks and channels with the checker's, and
//! the recipe is compiled from its source files so that the replacement applies to it.

#![allow(dead_code, unreachable_pub, reason = "the recipe's public items are private here")]

extern crate interleave as std;
extern crate self as tokio;

// The sources' `tokio::` paths resolve to this crate: to these imports, and to `time` below.
use interleave_tokio::{sync, task};

mod guarantees;
#[path = "../../src/scheduler.rs"]
mod scheduler;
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
