//! Runs the examples of the core patterns, and checks the programs on the pages for beginners.
//!
//! `build.rs` extracts the programs. They run here on the paused clock of the pictures, so that a busy
//! machine cannot change their output. The doctests run the beginners' programs on the real clock.

#![allow(clippy::pedantic, reason = "the programs are written for beginners and narrow screens")]

use std::cell::RefCell;

use super::paused_clock::with_paused_clock;
use super::recording::{Position, Program};

thread_local! {
    // All tasks of a run are on one thread, and so are the threads of `interleave`.
    static OUTPUT: RefCell<String> = const { RefCell::new(String::new()) };
}

/// Takes the place of the standard macro in the programs.
macro_rules! println {
    ($($argument:tt)*) => {{
        let line = format!($($argument)*) + "\n";
        super::OUTPUT.with_borrow_mut(|output| output.push_str(&line));
    }};
}

/// Runs a program on the paused clock, and returns what it prints.
pub(crate) fn printed_by(main: fn()) -> String {
    let (sender, receiver) = tokio::sync::watch::channel(String::new());
    with_paused_clock(move || {
        fastrand::seed(1); // Raft's timeouts are random.
        main();
        sender.send_replace(OUTPUT.take());
    });
    let printed = receiver.borrow().clone();
    assert!(!printed.is_empty(), "the program prints nothing");
    printed
}

include!(concat!(env!("OUT_DIR"), "/programs.rs"));
