//! Tests of the guarantees of `Retry`, and of well-known wrong versions.

#![expect(clippy::disallowed_methods, reason = "the tests sleep on a paused clock")]

mod cancellation;
mod guarantees;
mod stress;
#[path = "mistakes.rs"]
mod wrong_on_purpose;
