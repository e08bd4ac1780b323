//! Tests of the pipeline's guarantees.
//!
//! Every variant must pass the same tests, so each test file is compiled twice per variant: once
//! for its plain functions and once for its scoped ones, which it imports as `super::stage` and
//! `super::map`. (`#[path = "."]` finds the files in this folder.)

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]

use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::thread::{self, Scope};
use std::time::Duration;

#[path = "."]
mod channel {
    use pipeline::channel as variant;
    use unscoped::{map, stage};
    mod guarantees;
    mod stress;
    mod unscoped;
}

#[path = "."]
mod lock {
    use pipeline::lock as variant;
    use unscoped::{map, stage};
    mod guarantees;
    mod stress;
    mod unscoped;
}

#[path = "."]
mod scoped_channel {
    use pipeline::channel::{self as variant, scoped_map as map, scoped_stage as stage};
    mod borrowing;
    mod guarantees;
    mod stress;
}

#[path = "."]
mod scoped_lock {
    use pipeline::lock::{self as variant, scoped_map as map, scoped_stage as stage};
    mod borrowing;
    mod guarantees;
    mod stress;
}

#[path = "mistakes.rs"]
mod wrong_on_purpose;

/// Runs a test in a scope on another thread, so that a deadlock fails the test instead of hanging it.
fn with_timeout(test: impl for<'scope> FnOnce(&'scope Scope<'scope, '_>) + Send + 'static) {
    let (running, finished) = sync_channel::<()>(0);
    let thread = thread::spawn(move || {
        // The channel closes when this is dropped, whether the test returns or panics.
        let _running = running;
        thread::scope(|scope| test(scope));
    });

    let outcome = finished.recv_timeout(Duration::from_mins(1));
    assert_eq!(outcome, Err(RecvTimeoutError::Disconnected), "the test hangs");
    if let Err(panic) = thread.join() {
        resume_unwind(panic);
    }
}

/// Waits until all other clones of `alive` are dropped. Dropping a stage does not join its threads,
/// so tests give them a clone to see when they have exited.
fn wait_until_unique(alive: &Arc<()>) {
    while Arc::strong_count(alive) > 1 {
        thread::yield_now();
    }
}
