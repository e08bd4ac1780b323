//! A stand-in for `std` in which threads and synchronization come from the loom model checker.
//!
//! `tests/orderings.rs` imports this crate under the name `std`, so that loom can check the byte
//! queue's `fast.rs` unchanged. The modules below shadow the real ones of the same name.

pub use std::*;

/// Loom's atomics, mutex and condition variable.
pub mod sync {
    pub use loom::sync::*;
}

/// Loom's threads.
pub mod thread {
    pub use loom::thread::*;

    /// Does nothing. Loom's version lets the other thread run, which would hide a lost wakeup.
    pub fn yield_now() {}
}
