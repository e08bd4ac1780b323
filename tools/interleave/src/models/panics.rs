//! Tracks which thread of a scenario has panicked. They all share one OS thread, so std cannot tell.
//!
//! A panic hook notes the thread of each panic, and [`catch_unwind`] removes it again. The hook also
//! keeps the panics of a search off the terminal, because a scenario may panic in thousands of runs.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::panic::{self, UnwindSafe};
use std::sync::Once;

use crate::environment;
use crate::record::{self, Action, Mode};
use crate::tasks;

/// The messages of the panics with which std aborts the process.
const ABORTS: [&str; 2] =
    ["panic in a destructor during cleanup", "panic in a function that cannot unwind"];

thread_local! {
    static ARE_ALLOWED: Cell<bool> = const { Cell::new(false) };
    /// The messages of the panics of the current run.
    static PANICS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
    /// The thread of each panic that has not been caught.
    static UNWINDING: RefCell<Vec<Option<usize>>> = const { RefCell::new(Vec::new()) };
}

/// Makes a panic end only its own thread for the rest of the run, so that `join` returns it as in std.
///
/// By default a panic in any thread fails the scenario, because it might otherwise go unnoticed.
///
/// ```
/// extern crate interleave as std;
/// # fn main() {
/// interleave::holds(2, || {
///     interleave::threads_may_panic();
///     assert!(std::thread::spawn(|| panic!("on purpose")).join().is_err());
/// });
/// # }
/// ```
pub fn threads_may_panic() {
    ARE_ALLOWED.set(true);
}

/// Returns whether the current thread is unwinding, as [`std::thread::panicking`] does.
pub fn panicking() -> bool {
    std::thread::panicking() && UNWINDING.with_borrow(|threads| threads.contains(&tasks::current()))
}

/// Calls `body` as [`std::panic::catch_unwind`] does.
///
/// # Errors
///
/// Returns the payload if `body` panics.
pub fn catch_unwind<F: FnOnce() -> R + UnwindSafe, R>(body: F) -> std::thread::Result<R> {
    let result = panic::catch_unwind(body);
    if result.is_err() {
        stop_unwinding();
    }
    result
}

/// Starts to unwind as [`std::panic::resume_unwind`] does.
pub fn resume_unwind(payload: Box<dyn Any + Send>) -> ! {
    start_unwinding();
    panic::resume_unwind(payload)
}

pub(super) fn are_allowed() -> bool {
    ARE_ALLOWED.get()
}

pub(super) fn reset() {
    ARE_ALLOWED.set(false);
    PANICS.take();
    UNWINDING.take();
}

/// Installs a panic hook that keeps the panics of a search off the terminal, and prints all others.
///
/// In its first run, the `shuttle` crate installs a hook that reports every panic as a failure. So this
/// makes an empty run first, and then replaces that hook.
pub(crate) fn install_hook() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let original = panic::take_hook();
        shuttle::check_dfs(|| (), None);
        panic::set_hook(Box::new(move |info| {
            let mode = record::mode();
            if mode != Mode::Outside {
                remember(message_of(info.payload()));
            }
            if matches!(mode, Mode::Outside | Mode::Replaying) {
                original(info);
            }
        }));
    });
}

/// Returns the message in the payload of a panic.
pub(crate) fn message_of(payload: &(dyn Any + Send)) -> String {
    let owned = payload.downcast_ref::<String>().map(String::as_str);
    let text = owned.or_else(|| payload.downcast_ref::<&str>().copied());
    text.unwrap_or("a panic whose payload is not text").to_owned()
}

fn start_unwinding() {
    UNWINDING.with_borrow_mut(|threads| threads.push(tasks::current()));
}

fn stop_unwinding() {
    UNWINDING.with_borrow_mut(|threads| {
        if let Some(index) = threads.iter().position(|thread| *thread == tasks::current()) {
            threads.remove(index);
        }
    });
}

/// Notes a panic in a scenario. It is called by the panic hook.
fn remember(message: String) {
    start_unwinding();
    record::record(Action::Panics(message.clone()));
    PANICS.with_borrow_mut(|panics| {
        // This is the last chance to explain an abort, because the earlier panics were not printed.
        if ABORTS.contains(&message.as_str()) {
            let earlier: Vec<_> = panics.iter().map(|earlier| format!("`{earlier}`")).collect();
            environment::print(&format!(
                "the scenario aborts the process, as it would without the checker: {message}. \
                 The panics were: {}",
                earlier.join(", then ")
            ));
        }
        panics.push(message);
    });
}
