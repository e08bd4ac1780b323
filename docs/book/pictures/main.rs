//! Draws the picture on each recipe's page by running the recipe's own code on a paused clock.
//!
//! `DRAW=1 cargo test -p book -p raft-cluster --test 'picture*'` draws them all. Without `DRAW`, a test
//! fails if its picture is out of date.

#![allow(dead_code, unreachable_pub, reason = "what is public in a recipe's file is private here")]
#![expect(clippy::disallowed_methods, reason = "what is shown is time itself")]

// For the files that `threads.rs` includes. `interleave` has all of std, and a clock of its own.
extern crate interleave as parking_lot;
extern crate interleave as std;

mod basics;
mod film;
mod machines;
mod tasks;
mod threads;

use std::time::Duration;

fn ms(time: u64) -> Duration {
    Duration::from_millis(time)
}
