//! The library for writing judges, the tests that decide whether an exercise is solved.
//!
//! The runner compiles an exercise and its `judge.rs` into a program in which this crate takes the
//! place of `std`. It re-exports interleave, so the exercise's threads, locks and channels are the
//! checker's. That program calls [`run`], which writes a [`report::Report`] for the runner.

mod faults;
mod judge;
pub mod report;
mod scenario;
pub mod tokio_api;

pub use faults::{on_another_machine, set_clock_back};
#[doc(hidden)]
pub use interleave::*;
pub use judge::{Judge, run};
pub use scenario::{Role, Signal, Socket, Tally, role, socket, take_time, together};

/// The checker's `std::sync`, with a `Condvar` that can wake spuriously.
pub mod sync {
    #[doc(no_inline)]
    pub use interleave::sync::*;

    pub use crate::faults::Condvar;
}

/// The checker's `std::time`, with a simulated `SystemTime`.
pub mod time {
    #[doc(no_inline)]
    pub use interleave::time::*;

    pub use crate::faults::{SystemTime, UNIX_EPOCH};
}
