//! Tests of the registry's guarantees.
//!
//! Every variant must pass the same tests, so each test file is compiled once per variant and
//! imports that variant as `super::variant`. (`#[path = "."]` finds the files in this folder.)

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]

use std::cell::RefCell;
use std::sync::Once;
use std::sync::mpsc::sync_channel;
use std::time::Duration;
use std::{panic, thread};

#[path = "."]
mod fast {
    use metrics::fast as variant;
    mod guarantees;
    mod stress;
}

#[path = "."]
mod lock {
    use metrics::lock as variant;
    mod guarantees;
    mod stress;
}

mod memory;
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

/// Installs a panic hook for the current thread only, because other tests run at the same time.
fn set_thread_panic_hook(hook: impl Fn() + 'static) {
    thread_local! {
        static HOOK: RefCell<Option<Box<dyn Fn()>>> = const { RefCell::new(None) };
    }
    static INSTALL: Once = Once::new();

    INSTALL.call_once(|| {
        let default_hook = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            default_hook(info);
            HOOK.with_borrow(|hook| {
                if let Some(hook) = hook {
                    hook();
                }
            });
        }));
    });
    HOOK.set(Some(Box::new(hook)));
}

#[track_caller]
fn assert_has_line(text: &str, expected: &str) {
    assert!(text.lines().any(|line| line == expected), "`{expected}` is missing from:\n{text}");
}
