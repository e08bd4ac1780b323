//! Tests of the shutdown's guarantees.

#![allow(clippy::disallowed_methods, reason = "the tests sleep on a paused clock")]

mod cancellation;
mod guarantees;
mod signals;
mod stress;
mod token;
#[path = "mistakes.rs"]
mod wrong_on_purpose;
