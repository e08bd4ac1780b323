//! Tests of the circuit breaker's guarantees.

#![expect(clippy::disallowed_methods, reason = "these tests sleep on tokio's paused clock")]

mod cancellation;
mod guarantees;
mod stress;
