//! Tests of the guarantees of single-flight.

mod cache;
mod cancellation;
mod guarantees;
mod mistakes;
mod stress;
