//! Runs the registry under every thread schedule with up to two preemptions.
//!
//! The `extern crate` lines replace the real threads, locks and channels with the checker's, and
//! the variants are compiled from their source files so that the replacement applies to them.
//! Every variant must pass the same tests, so `guarantees.rs` is compiled once per variant.

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]
#![allow(dead_code, unreachable_pub, reason = "the variants' public items are private here")]

#[macro_use]
extern crate interleave as std;
extern crate self as parking_lot;

// The variants find these two as `parking_lot::Mutex` and `parking_lot::RwLock`.
use interleave::Mutex;
use write_locks::CountingRwLock as RwLock;

#[path = "."]
mod fast {
    use crate::lock::variant as lock;
    use crate::series;
    mod guarantees;
    #[path = "../../src/fast.rs"]
    pub mod variant;
}

#[path = "."]
mod lock {
    use crate::series;
    mod guarantees;
    #[path = "../../src/lock.rs"]
    pub mod variant;
}

#[path = "../../src/series.rs"]
mod series;
mod write_locks;
#[path = "mistakes.rs"]
mod wrong_on_purpose;
