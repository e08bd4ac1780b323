//! Runs the queue under every thread schedule with up to two preemptions.
//!
//! The `extern crate` lines replace the real threads, locks and channels with the checker's, and
//! the variants are compiled from their source files so that the replacement applies to them.
//! Every variant must pass the same tests, so `guarantees.rs` is compiled once per variant.

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]
#![allow(unreachable_pub, reason = "the variants' public items are private here")]

extern crate interleave as parking_lot;
extern crate self as std;

// This crate serves as `std`, so that it can replace two functions in `std::thread`.
use interleave::{cell, collections, error, fmt, mem, slice, sync, time};

/// `fast.rs` yields before it parks and parks with a timeout, and both would hide a lost wakeup.
/// The checker is sequentially consistent, so here the variant must work without either.
mod thread {
    pub use interleave::thread::*;

    pub fn yield_now() {}

    pub fn park_timeout(_: std::time::Duration) {
        park();
    }
}

#[path = "."]
mod channel {
    mod guarantees;
    #[path = "../../src/channel.rs"]
    pub mod variant;
}

#[path = "."]
mod fast {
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
