//! Runs the client and the server under every thread schedule with up to two preemptions.
//!
//! The `extern crate` lines replace the real threads, locks and channels with the checker's, and
//! the recipe is compiled from its source files so that the replacement applies to them.

#![allow(dead_code, unreachable_pub, reason = "the recipe's public items are private here")]

extern crate interleave as parking_lot;
extern crate interleave as std;
extern crate self as tokio;
extern crate tokio as real_tokio;

// The sources' `tokio::` paths resolve to this crate, which combines the real tokio's I/O with the
// checker's channels and tasks.
use interleave_tokio::{select, sync, task, try_join};
use real_tokio::io;

/// Replaces `tokio::time`.
mod time {
    /// Never expires, so that no timeout can hide a lost wakeup.
    pub async fn timeout<F: Future>(_: std::time::Duration, future: F) -> Result<F::Output, ()> {
        Ok(future.await)
    }
}

#[path = "../../src/lock.rs"]
mod lock;
#[path = "../../src/protocol.rs"]
mod protocol;
#[path = "../../src/server.rs"]
mod server;

mod guarantees;
mod serving;
