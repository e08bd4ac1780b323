//! Runs a node's threads under every schedule with a limited number of preemptions.
//!
//! The `extern crate` lines replace the real threads, locks and channels with the checker's, and
//! the variants are compiled from their source files so that the replacement applies to them.
//! Every variant must pass the same tests, so their files are compiled once per variant.

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]
#![allow(dead_code, unreachable_pub, reason = "the variants' public items are private here")]

extern crate interleave as crossbeam_channel;
extern crate interleave as std;

#[path = "."]
mod channel {
    use raft::{error, figure2};
    #[path = "../../src/config.rs"]
    mod config;
    mod guarantees;
    mod programs;
    #[path = "../../src/channel.rs"]
    pub mod variant;
    mod world;
    /// Whether `send` and `apply` have their own threads.
    const HAS_MANY_THREADS: bool = false;
}

#[path = "."]
mod lock {
    use raft::{error, figure2};
    #[path = "../../src/config.rs"]
    mod config;
    mod guarantees;
    mod merging;
    mod programs;
    #[path = "../../src/lock.rs"]
    pub mod variant;
    mod world;
    const HAS_MANY_THREADS: bool = true;
}
