//! Tests of the deadline's guarantees, and of well-known wrong versions.

#![expect(clippy::disallowed_methods, reason = "these tests sleep on tokio's paused clock")]

mod cancellation;
mod guarantees;
#[path = "mistakes.rs"]
mod wrong_on_purpose;
