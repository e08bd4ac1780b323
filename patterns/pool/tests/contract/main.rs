//! Tests of the pool's guarantees.

mod cancellation;
mod guarantees;
mod mistakes;
mod stress;
