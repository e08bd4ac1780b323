//! Tests of the queue's guarantees.

use std::sync::mpsc::sync_channel;
use std::thread;
use std::time::Duration;

mod guarantees;
mod stress;
#[path = "mistakes.rs"]
mod wrong_on_purpose;

/// Runs `test` on another thread, so that a deadlock fails the test instead of hanging it.
fn with_timeout(test: impl FnOnce() + Send + 'static) {
    let (done, finished) = sync_channel(1);
    thread::spawn(move || {
        test();
        done.send(()).unwrap();
    });
    finished.recv_timeout(Duration::from_mins(1)).expect("the test panicked or hangs");
}
