//! Runs the rate limiter under every thread schedule with up to two preemptions.
//!
//! The `extern crate` lines replace the real threads, locks, channels and clock with the checker's,
//! and the variants are compiled from their source files so that the replacement applies to them.
//! Every variant must pass the same tests, so `guarantees.rs` is compiled once per variant.

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]
#![allow(dead_code, unreachable_pub, reason = "the variants' public items are private here")]

extern crate interleave as parking_lot;
extern crate interleave as std;
// This crate plays the part of tokio, with the modules imported below.
extern crate self as tokio;

use interleave::models::time;
use shuttle_tokio::{select, spawn, sync, task};

#[path = "../../src/bucket.rs"]
mod bucket;
#[path = "../../src/channel.rs"]
mod channel;
#[path = "../../src/keyed.rs"]
mod keyed;
#[path = "../../src/lock.rs"]
mod lock;

#[path = "."]
mod channel_variant {
    use crate::channel as variant;
    mod guarantees;
}

#[path = "."]
mod lock_variant {
    use crate::lock as variant;
    mod guarantees;
}

mod mistakes;

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use interleave::{calls, holds, in_turn};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn concurrent_try_acquire_calls_behave_like_sequential_ones() {
    let schedules = in_turn(
        || lock::RateLimiter::new(1, SECOND, 2),
        calls![|limiter| limiter.try_acquire(), |limiter| limiter.try_acquire_many(2)],
    );
    assert!(schedules > 10);
}

#[test]
fn a_sweep_does_not_remove_a_limiter_that_is_about_to_be_used() {
    let schedules = holds(2, || {
        let limiter = Arc::new(keyed::PerKey::new(1, SECOND, 1));
        let shared = Arc::clone(&limiter);
        // Adding a second key triggers a sweep.
        let other = thread::spawn(move || shared.try_acquire("bob"));

        assert!(limiter.try_acquire("ann").is_ok());
        assert!(limiter.try_acquire("ann").is_err());
        assert!(other.join().unwrap().is_ok());
    });
    assert!(schedules > 5);
}
