//! The library for writing judges, the tests that decide whether an exercise is solved.
//!
//! The runner compiles an exercise and its `judge.rs` into a program in which this crate takes the
//! place of `std`. It re-exports interleave, so the exercise's threads, locks and channels are the
//! checker's. That program calls [`run`], which writes a [`report::Report`] for the runner.

mod faults;
mod judge;
pub mod report;
mod runtime;
mod scenario;
pub mod tokio_api;

pub use faults::{on_another_machine, set_clock_back};
#[doc(hidden)]
pub use interleave::*;
pub use judge::{Judge, run};
pub use runtime::{
    HAS_SELECTED_FAIRLY, block_on, catch_handler_panic, handler_panics, require_send,
    until_tasks_wait,
};
pub use scenario::{Role, Signal, Socket, Tally, role, socket, take_time, together};

/// The checker's `std::sync`, with a `Condvar` that can wake spuriously.
pub mod sync {
    #[doc(no_inline)]
    pub use interleave::sync::*;

    pub use crate::faults::Condvar;
}

/// The checker's `std::thread`, with a `yield_now` that notices busy waiting.
pub mod thread {
    #[doc(no_inline)]
    pub use interleave::thread::*;

    pub use crate::faults::yield_now;
}

/// The checker's `std::hint`, with a `spin_loop` that notices busy waiting.
pub mod hint {
    #[doc(no_inline)]
    pub use std::hint::*;

    pub use crate::faults::yield_now as spin_loop;
}

/// The checker's `std::time`, with a simulated `SystemTime`.
pub mod time {
    #[doc(no_inline)]
    pub use interleave::time::*;

    pub use crate::faults::{SystemTime, UNIX_EPOCH};
}
