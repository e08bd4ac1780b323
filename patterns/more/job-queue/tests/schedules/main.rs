//! Runs the in-memory variant under every thread schedule with a few preemptions.
//!
//! The `extern crate` lines replace the real threads, locks and channels with the checker's, and
//! the variant is compiled from its source file so that the replacement applies to it.

#![allow(dead_code, unreachable_pub, reason = "the variant's public items are private here")]

extern crate interleave as parking_lot;
extern crate interleave as std;
extern crate interleave_tokio as tokio;

#[path = "../../src/lock.rs"]
mod lock;

mod guarantees;
