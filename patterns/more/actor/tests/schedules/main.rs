//! Runs the actor under every schedule with up to two preemptions.
//!
//! The `extern crate` lines replace the real threads, tasks and channels with the checker's, and
//! the recipe is compiled from its source file so that the replacement applies to it.

#![allow(dead_code, unreachable_pub, reason = "the recipe's public items are private here")]

extern crate interleave as std;
extern crate interleave_tokio as tokio;

#[path = "../../src/channel.rs"]
mod channel;
mod guarantees;
mod shared_state;
