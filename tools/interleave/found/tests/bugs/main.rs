//! Ordinary tests of published crates. Each asserts what a user would expect, and fails under
//! `cargo interleave test` because of a bug in the crate. The directory `reports` explains each bug.
//!
//! Under plain `cargo test`, the tests that need a preemption nearly always pass, and the others
//! fail or hang.

use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::thread;
use std::time::Duration;

mod async_broadcast;
mod async_channel;
mod async_lock;
mod crossfire;
mod deadpool;
mod failsafe;
mod flume;
mod moka;
mod oneshot;
mod threadpool;
mod tower;

/// Sleeps long enough for the other threads to block. Under interleave this takes no real time.
fn let_others_block() {
    thread::sleep(Duration::from_millis(100));
}

/// Polls a future once and ignores its wakeups, like a task that has not been scheduled again yet.
fn poll_once<F: Future>(future: Pin<&mut F>) -> Poll<F::Output> {
    future.poll(&mut Context::from_waker(Waker::noop()))
}
