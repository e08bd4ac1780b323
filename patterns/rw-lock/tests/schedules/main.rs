//! Runs the lock under every thread schedule with up to two preemptions.
//!
//! The `extern crate` lines replace the real threads, locks and channels with the checker's, and
//! the variants are compiled from their source files so that the replacement applies to them.
//! Every variant must pass the same tests, so `guarantees.rs` is compiled once per variant.
//!
//! This checker does not model weak memory orderings. Loom checks those of `fast.rs` in
//! `tools/loom-tests`.

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]
#![allow(unreachable_pub, reason = "the variants' public items are private here")]

extern crate interleave as std;
extern crate self as parking_lot;

// The sources' `parking_lot::` paths resolve to this crate, which adds a fair `RwLock` to the
// checker's `Mutex` and `Condvar`.
use fair_lock::{RwLock, RwLockWriteGuard};
use interleave::{Condvar, Mutex};

mod fair_lock;

#[path = "."]
mod channel {
    mod guarantees;
    #[path = "../../src/channel.rs"]
    pub mod variant;
}

#[path = "."]
mod fast {
    /// Replaces the thread-local in `fast.rs`, whose static counter would differ between runs.
    macro_rules! thread_local {
        ($($replaced:tt)*) => {
            std::thread_local! {
                static SHARD: usize = 0;
            }
        };
    }

    mod guarantees;
    #[path = "../../src/fast.rs"]
    pub mod variant;
}

#[path = "."]
mod lock {
    mod guarantees;
    #[path = "../../src/lock.rs"]
    pub mod variant;
}

mod mistakes;
