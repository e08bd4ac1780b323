//! Tests of the keyed queue's guarantees.

#![expect(clippy::disallowed_methods, reason = "the tests sleep on a paused clock")]

mod cancellation;
mod guarantees;
mod latency;
mod stress;
#[path = "mistakes.rs"]
mod wrong_on_purpose;
