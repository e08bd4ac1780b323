//! Loom's versions of what `fast.rs` imports.
//!
//! The test uses this crate under the name `std`, so that it can check the file unchanged.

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
