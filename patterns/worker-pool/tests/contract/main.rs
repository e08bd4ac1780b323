//! Tests of the worker pool's guarantees.
//!
//! Every variant must pass the same tests, so each test file is compiled once per variant and
//! imports that variant as `super::variant`. (`#[path = "."]` finds the files in this folder.)

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]

use std::panic::resume_unwind;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::thread;
use std::time::Duration;

#[path = "."]
mod channel {
    use worker_pool::channel as variant;
    mod cancellation;
    mod guarantees;
    mod stress;
}

#[path = "."]
mod lock {
    use worker_pool::lock as variant;
    mod cancellation;
    mod guarantees;
    mod stress;
}

/// Runs a test on another thread, so that a deadlock fails the test instead of hanging it.
fn with_timeout(test: impl FnOnce() + Send + 'static) {
    let (running, finished) = sync_channel::<()>(0);
    let thread = thread::spawn(move || {
        // Dropped when the test returns or panics, which disconnects the channel.
        let _running = running;
        test();
    });

    let outcome = finished.recv_timeout(Duration::from_mins(1));
    assert_eq!(outcome, Err(RecvTimeoutError::Disconnected), "the test hangs");
    if let Err(panic) = thread.join() {
        resume_unwind(panic);
    }
}
