//! Runs the load balancer under every thread schedule with up to two preemptions.
//!
//! The `extern crate` lines replace the real threads, locks and timers with the checker's, and the
//! balancer is compiled from its source file so that the replacement applies to it. This crate
//! itself plays the part of `fastrand`.

#![allow(dead_code, unreachable_pub, reason = "the balancer's public items are private here")]

extern crate interleave as parking_lot;
extern crate interleave as std;
extern crate interleave_tokio as tokio;
extern crate self as fastrand;

use std::ops::RangeBounds;

#[path = "../../src/balancer.rs"]
mod balancer;
mod guarantees;

/// Replaces `fastrand::usize` with the start of the range, because schedules must be repeatable.
fn usize(range: impl RangeBounds<usize>) -> usize {
    // The balancer's ranges start at 0 or 1.
    usize::from(!range.contains(&0))
}
