//! The library for writing judges, the tests that decide whether an exercise is solved.
//!
//! The runner compiles an exercise and its `judge.rs` into a program in which this crate takes the
//! place of `std`. It re-exports interleave, so the exercise's threads, locks and channels are the
//! checker's. That program calls [`run`], which writes a [`report::Report`] for the runner.

mod judge;
pub mod report;
mod scenario;
pub mod tokio_api;

#[doc(hidden)]
pub use interleave::*;
pub use judge::{Judge, run};
pub use scenario::{Role, Signal, Tally, role, take_time, together};
