//! Tests of the blocking event log: its guarantees, recovery from crashes, and common mistakes.
//!
//! The async variant is tested in `tests/database.rs`.

mod crash;
mod guarantees;
mod parallel_consumer;
#[path = "mistakes.rs"]
mod wrong_on_purpose;
