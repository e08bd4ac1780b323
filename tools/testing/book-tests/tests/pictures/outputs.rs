//! Checks that each program on the pages for beginners prints the output that is shown below it.
//!
//! `build.rs` extracts the programs. They run here on the paused clock of the pictures, so that a busy
//! machine cannot change their output. The doctests run them on the real clock.

#![allow(clippy::pedantic, reason = "the programs are written for beginners and narrow screens")]

use std::cell::RefCell;

use super::threads::with_paused_clock;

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

fn check(main: fn(), shown: &'static str) {
    with_paused_clock(move || {
        main();
        let printed = OUTPUT.take();
        assert!(!printed.is_empty(), "the program prints nothing");
        assert_eq!(printed, shown);
    });
}

include!(concat!(env!("OUT_DIR"), "/programs.rs"));
