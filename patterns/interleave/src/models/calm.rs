//! Parts of a scenario that are not explored.
//!
//! [`calm`] sets a flag. While it is set, the scheduler makes only its default choice and the trace
//! leaves the steps out.

use std::cell::Cell;

thread_local! {
    /// All threads of a scenario run on one OS thread, so they share this flag.
    static IS_CALM: Cell<bool> = const { Cell::new(false) };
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
    let was_calm = IS_CALM.replace(true);
    let _restore = Restore { was_calm };
    setup()
}

/// Restores the flag, even if the setup panics.
struct Restore {
    was_calm: bool,
}

impl Drop for Restore {
    fn drop(&mut self) {
        IS_CALM.set(self.was_calm);
    }
}

pub(crate) fn is_calm() -> bool {
    IS_CALM.get()
}

pub(super) fn reset() {
    IS_CALM.set(false);
}
