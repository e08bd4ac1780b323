//! Tests of the lock's guarantees.
//!
//! Every variant must pass the same tests, so each test file is compiled once per variant and
//! imports that variant as `super::variant`. (`#[path = "."]` finds the files in this folder.)

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]

use std::sync::mpsc::sync_channel;
use std::thread;
use std::time::Duration;

#[path = "."]
mod channel {
    use rw_lock::channel as variant;
    mod guarantees;
    mod stress;
}

#[path = "."]
mod lock {
    use rw_lock::lock as variant;
    mod guarantees;
    mod stress;
}

/// Runs `test` on another thread, so that a deadlock fails the test instead of hanging it.
fn with_timeout(test: impl FnOnce() + Send + 'static) {
    let (done, finished) = sync_channel(1);
    thread::spawn(move || {
        test();
        done.send(()).unwrap();
    });
    finished.recv_timeout(Duration::from_mins(1)).expect("the test panicked or hangs");
}
