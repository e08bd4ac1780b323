//! Nine classic cancellation bugs. The checker must find each one, and must pass its fix.

#![expect(clippy::disallowed_methods, reason = "these tests sleep on a paused clock")]

mod counter;
mod futurelock;
mod invariant;
mod lost_message;
mod lost_wakeup;
mod partial_read;
mod partial_write;
mod singleflight;
mod unread_reply;

use std::env;

use cancel_anywhere::{Coverage, Failure};

/// Asserts that the check failed. With `INTERLEAVE_COMPARE=1`, which CI sets, it must also have exactly
/// this trace. That depends on debug information, and so on the system and the compiler.
#[track_caller]
fn assert_found(result: Result<Coverage, Failure>, expected_trace: &str) {
    let failure = result.expect_err("the bug was missed").to_string();
    if !env::var("INTERLEAVE_COMPARE").is_ok_and(|value| value == "1") {
        return;
    }
    assert!(!failure.contains("debug information is off"), "{failure}");
    // The first paragraph is a heading, and the second is the trace.
    let trace = failure.split("\n\n").nth(1).unwrap();
    assert!(trace == expected_trace.trim(), "the trace has changed to:\n\n{trace}\n");
}
