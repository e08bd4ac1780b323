//! Draws the picture on each recipe's page by running the recipe's own code on a paused clock.
//!
//! `DRAW=1 cargo test -p book-tests --test pictures` writes them all into `docs/pictures`.
//! Without `DRAW`, a test fails if its picture is out of date.

#![allow(dead_code, unreachable_pub, reason = "a picture uses only part of a recipe's file")]
#![expect(clippy::disallowed_methods, reason = "the sleeps are on a paused clock")]

// `interleave` replaces both crates, which gives the threads in `threads.rs` a paused clock.
extern crate interleave as parking_lot;
extern crate interleave as std;

mod basics;
mod distributed;
mod outputs;
mod tasks;
mod threads;
mod timeline;

use std::time::Duration;

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}
