//! Loom's versions of what `fast.rs` imports.
//!
//! The test uses this crate under the name `std`, so that it can check the file unchanged.

pub use std::*;

/// Loom's atomics and mutex.
pub mod sync {
    pub use loom::sync::*;
}

/// Loom's threads.
pub mod thread {
    pub use loom::thread::*;

    /// Lets other threads run and then times out, because loom has no clock.
    pub fn park_timeout(_: std::time::Duration) {
        yield_now();
    }
}
