//! Tests of the scheduler's guarantees, and of well-known wrong versions.

#![allow(clippy::disallowed_methods, reason = "the tests sleep on a paused clock")]

mod cancellation;
mod cron;
mod guarantees;
mod stress;
#[path = "mistakes.rs"]
mod wrong_on_purpose;
