//! Tests of the pool's guarantees.

mod cancellation;
mod guarantees;
mod stress;
#[path = "mistakes.rs"]
mod wrong_on_purpose;
