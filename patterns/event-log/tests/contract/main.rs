//! Tests of the blocking event log: its guarantees, recovery from crashes, and common mistakes.
//!
//! The async variant is tested in `tests/database.rs`.

mod crash;
mod guarantees;
mod mistakes;
mod parallel_consumer;
