//! Tests of the circuit breaker's guarantees, of its cancel safety, and under random load.
//!
//! Tests that explore thread schedules, including those of common mistakes, are in
//! `tests/schedules`.

#![expect(clippy::disallowed_methods, reason = "these tests sleep on tokio's paused clock")]

mod cancellation;
mod guarantees;
mod stress;
mod traffic;
