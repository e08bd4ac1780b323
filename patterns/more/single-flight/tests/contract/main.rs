//! Tests of the guarantees of single-flight.

mod cache;
mod cancellation;
mod guarantees;
mod stress;
#[path = "mistakes.rs"]
mod wrong_on_purpose;
