//! Runs the in-memory variants under every thread schedule with a few preemptions.
//!
//! The `extern crate` lines replace the real threads, locks and channels with the checker's, and
//! the variants are compiled from their source files so that the replacement applies to them.
//! Every variant must pass the same tests, so `guarantees.rs` is compiled once per variant.

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]
#![allow(dead_code, unreachable_pub, reason = "the variants' public items are private here")]

extern crate interleave as crossbeam_channel;
extern crate interleave as parking_lot;
extern crate interleave as std;
// This crate plays the part of tokio, with the modules that are imported below.
extern crate self as tokio;

use interleave::models::time;
use shuttle_tokio::{spawn, task};

#[path = "."]
mod sync {
    pub use shuttle_tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc};
    pub mod oneshot;
}

#[path = "."]
mod channel {
    mod guarantees;
    #[path = "../../src/channel.rs"]
    pub mod variant;
}

#[path = "."]
mod lock {
    mod guarantees;
    #[path = "../../src/lock.rs"]
    pub mod variant;
}
