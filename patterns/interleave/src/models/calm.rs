//! Parts of a scenario that are not explored.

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
    let _restore = Restore(IS_CALM.replace(true));
    setup()
}

/// Restores the flag, even if the setup panics.
struct Restore(bool);

impl Drop for Restore {
    fn drop(&mut self) {
        IS_CALM.set(self.0);
    }
}

pub(crate) fn is_calm() -> bool {
    IS_CALM.get()
}

pub(super) fn reset() {
    IS_CALM.set(false);
}
