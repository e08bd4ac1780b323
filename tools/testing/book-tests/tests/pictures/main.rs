//! Draws the picture on each recipe's page from the output of the example that the page links to.
//!
//! `DRAW=1 cargo test -p book-tests --test pictures` writes them all into `docs/pictures`, and
//! copies the examples of the further recipes into their pages. Without `DRAW`, a test fails if one
//! of these is out of date.

#![allow(dead_code, unreachable_pub, reason = "a picture uses only part of a recipe's file")]
#![allow(unexpected_cfgs, reason = "a recipe's file may name a feature of its own crate")]
#![expect(clippy::disallowed_methods, reason = "the sleeps are on a paused clock")]

// `interleave` replaces these crates, which gives threads a paused clock.
extern crate interleave as crossbeam_channel;
extern crate interleave as flume;
extern crate interleave as parking_lot;
extern crate interleave as std;

mod basics;
mod core_patterns;
mod from_output;
mod further_recipes;
mod outputs;
mod paused_clock;
mod recording;
mod timeline;

use std::time::Duration;

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}
