//! The checker's replacements for threads, locks, atomics, channels and the clock.
//!
//! They cover what the `shuttle` crate, which runs the threads, lacks or models too loosely: timeouts,
//! poisoning, `tokio::time`, and the APIs of `parking_lot`, crossbeam and flume. Their operations are
//! switch points, at which the checker may run another thread.
//!
//! The [crate's documentation](crate) shows how a test imports them under the real names. The tests in
//! `tests/contract` compare them with the real ones, call by call.
#![allow(clippy::missing_errors_doc, reason = "the originals have the documentation")]

pub mod atomic;
pub(crate) mod barrier;
pub(crate) mod calm;
pub mod channels;
pub mod clock;
pub(crate) mod condvar;
mod iter;
mod local;
pub(crate) mod locks;
pub mod mpsc;
pub(crate) mod once;
pub(crate) mod panics;
pub(crate) mod rwlock;
pub(crate) mod scope;
pub mod sync;
pub mod thread;
pub mod time;
pub(crate) mod turns;
mod waiters;

pub use iter::{Iter, Receives};

use crate::plan::ExtraPoints;
use crate::run::Rules;
use crate::tasks;

/// Lets the checker run another thread. Outside a scenario it does nothing.
///
/// A wrapper calls this before each operation of a real primitive that the checker does not know.
pub fn switch_point() {
    if tasks::current().is_some() {
        turns::switch_point();
    }
}

/// Resets the state of the models at the start of a run.
pub(crate) fn reset(rules: Rules, extra_points: ExtraPoints) {
    calm::reset();
    clock::reset();
    locks::reset(extra_points.before_unlock);
    panics::reset();
    thread::reset(extra_points.before_end);
    turns::reset(rules);
}

/// Returns the extra switch points that the run started with or has turned on since.
pub(crate) fn extra_points() -> ExtraPoints {
    ExtraPoints { before_unlock: locks::preempts_unlock(), before_end: thread::preempts_end() }
}
