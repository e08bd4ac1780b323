//! Shortens a failing run by leaving out the steps that the failure does not need.

use std::cell::{Cell, RefCell};
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;

/// Leaving out pairs takes a quadratic number of runs, so it is only tried up to this length.
const MAX_STEPS_FOR_PAIRS: usize = 40;

thread_local! {
    static IS_QUIET: Cell<bool> = const { Cell::new(false) };
    static LAST_LOCATION: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Removes steps for as long as `fails` is true of the rest, which keep their order.
///
/// No single step can be removed from the result, but a different, shorter list may exist.
pub fn shrink<T: Clone>(mut steps: Vec<T>, mut fails: impl FnMut(&[T]) -> bool) -> Vec<T> {
    loop {
        let length = steps.len();
        remove_chunks(&mut steps, &mut fails);
        if steps.len() == length && length <= MAX_STEPS_FOR_PAIRS {
            remove_a_pair(&mut steps, &mut fails);
        }
        if steps.len() == length {
            return steps;
        }
    }
}

/// Tries to remove each half, then each quarter, and so on down to single steps.
fn remove_chunks<T: Clone>(steps: &mut Vec<T>, fails: &mut impl FnMut(&[T]) -> bool) {
    let mut size = steps.len();
    while size > 0 {
        // Going backwards, a removal does not move the chunks that are still to be tried.
        for start in (0..steps.len()).step_by(size).rev() {
            let mut rest = steps.clone();
            rest.drain(start..steps.len().min(start + size));
            if fails(&rest) {
                *steps = rest;
            }
        }
        size /= 2;
    }
}

/// Some steps can only go together, such as a crash and the restart that undoes it.
fn remove_a_pair<T: Clone>(steps: &mut Vec<T>, fails: &mut impl FnMut(&[T]) -> bool) {
    for second in 0..steps.len() {
        for first in 0..second {
            let mut rest = steps.clone();
            rest.remove(second);
            rest.remove(first);
            if fails(&rest) {
                *steps = rest;
                return;
            }
        }
    }
}

/// A panic that was caught.
pub(crate) struct Panic {
    pub(crate) message: String,
    pub(crate) location: String,
}

/// Catches a panic without printing it, because shrinking repeats a failure hundreds of times.
pub(crate) fn catch_quietly<R>(work: impl FnOnce() -> R) -> Result<R, Panic> {
    static INSTALL_HOOK: Once = Once::new();
    INSTALL_HOOK.call_once(|| {
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if IS_QUIET.get() {
                LAST_LOCATION.set(info.location().map(ToString::to_string).unwrap_or_default());
            } else {
                print(info);
            }
        }));
    });

    let was_quiet = IS_QUIET.replace(true);
    let result = panic::catch_unwind(AssertUnwindSafe(work));
    IS_QUIET.set(was_quiet);

    result.map_err(|payload| {
        let formatted = payload.downcast_ref::<String>().map(String::as_str);
        let message = formatted.or(payload.downcast_ref::<&str>().copied()).unwrap_or_default();
        Panic { message: message.to_owned(), location: LAST_LOCATION.take() }
    })
}
