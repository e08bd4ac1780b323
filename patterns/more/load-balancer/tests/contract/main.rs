//! Tests of the load balancer's guarantees, and of well-known wrong versions.

#![expect(clippy::disallowed_methods, reason = "the tests only sleep on tokio's paused clock")]

mod guarantees;
mod stress;
#[path = "mistakes.rs"]
mod wrong_on_purpose;
