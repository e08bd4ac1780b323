//! Tests of the supervisor. They pause tokio's clock, which then jumps ahead whenever all tasks are
//! waiting.

#![allow(clippy::disallowed_methods, reason = "the tests sleep on a paused clock")]

mod guarantees;
#[path = "mistakes.rs"]
mod wrong_on_purpose;
