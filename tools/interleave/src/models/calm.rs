//! Parts of a scenario that are not explored.
//!
//! While any thread is inside [`calm`], the scheduler makes only its default choice and the trace
//! leaves the steps out.

use std::cell::Cell;

thread_local! {
    /// The number of calls of [`calm`] that have not returned. All threads of a scenario run on one
    /// OS thread, so they share this count.
    static ACTIVE_CALLS: Cell<usize> = const { Cell::new(0) };
}

/// Runs a part of a scenario under the default schedule only, in which a thread runs until it blocks.
///
/// Use it for setup that starts threads of its own, and that would multiply the schedules.
///
/// ```
/// use interleave::{sync::Mutex, thread};
/// use std::sync::Arc;
///
/// let race = || {
///     let counter = Arc::new(Mutex::new(0));
///     let shared = Arc::clone(&counter);
///     let thread = thread::spawn(move || *shared.lock().unwrap() += 1);
///     *counter.lock().unwrap() += 1;
///     thread.join().unwrap();
/// };
/// assert!(interleave::holds(2, race) > 1);
/// assert_eq!(interleave::holds(2, move || interleave::calm(race)), 1);
/// ```
pub fn calm<R>(setup: impl FnOnce() -> R) -> R {
    ACTIVE_CALLS.set(ACTIVE_CALLS.get() + 1);
    let _guard = CalmGuard;
    setup()
}

/// Undoes the count, even if the setup panics.
struct CalmGuard;

impl Drop for CalmGuard {
    fn drop(&mut self) {
        ACTIVE_CALLS.set(ACTIVE_CALLS.get() - 1);
    }
}

pub(crate) fn is_calm() -> bool {
    ACTIVE_CALLS.get() > 0
}

pub(super) fn reset() {
    ACTIVE_CALLS.set(0);
}
