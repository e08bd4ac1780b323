//! Runs the keyed queue under every thread schedule with up to two preemptions.
//!
//! The `extern crate` lines replace the real threads, locks and channels with the checker's, and
//! the recipe is compiled from its source file so that the replacement applies to it.

#![allow(dead_code, unreachable_pub, reason = "the recipe's public items are private here")]

extern crate interleave as parking_lot;
extern crate interleave as std;
extern crate interleave_tokio as tokio;

#[path = "../../src/lock.rs"]
mod lock;

mod guarantees;
#[path = "mistakes.rs"]
mod wrong_on_purpose;
