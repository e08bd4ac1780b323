//! Tests of races between threads that call `try_acquire` on `PerKey`.
//!
//! `holds(2, scenario)` runs a scenario under every schedule with up to two preemptions, and fails
//! if one panics or deadlocks. It returns the number of schedules, which each test checks to be
//! sure that it explored something.

use std::thread;

use interleave::{assert_explored, holds};

use crate::keyed;
use crate::rate::Rate;

#[test]
fn two_threads_that_use_a_new_key_share_one_bucket() {
    let schedules = holds(2, || {
        let limiter = keyed::PerKey::new(Rate::per_second(1));
        let shared = limiter.clone();
        let other = thread::spawn(move || shared.try_acquire("ann"));

        let ours = limiter.try_acquire("ann");
        let theirs = other.join().unwrap();
        assert_ne!(ours.is_ok(), theirs.is_ok(), "there is one token for both");
    });
    assert_explored(schedules, 6..);
}

/// A sweep removes the limiters of idle keys. If it removed Ann's between the lookup and the use,
/// her second call would find a new, full bucket.
#[test]
fn a_sweep_does_not_remove_a_limiter_that_is_about_to_be_used() {
    let schedules = holds(2, || {
        let limiter = keyed::PerKey::new(Rate::per_second(1));
        let shared = limiter.clone();
        // Adding a second key triggers a sweep.
        let other = thread::spawn(move || shared.try_acquire("bob"));

        assert!(limiter.try_acquire("ann").is_ok());
        assert!(limiter.try_acquire("ann").is_err());
        assert!(other.join().unwrap().is_ok());
    });
    assert_explored(schedules, 6..);
}
