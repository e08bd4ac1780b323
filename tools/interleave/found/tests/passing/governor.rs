//! Two callers that compete for the last token of governor's rate limiter.
//!
//! `cargo interleave test` runs these tests under many thread schedules, and has found none that
//! fails.

use std::num::NonZeroU32;
use std::thread;
use std::time::Duration;

use governor::clock::FakeRelativeClock;
use governor::{Quota, RateLimiter};

const ONE_PER_SECOND: Quota = Quota::per_second(NonZeroU32::MIN);

#[test]
fn exactly_one_of_two_callers_is_admitted() {
    let limiter = RateLimiter::direct_with_clock(ONE_PER_SECOND, FakeRelativeClock::default());
    let admit = || limiter.check().is_ok();

    thread::scope(|scope| {
        let other = scope.spawn(admit);
        let admitted_here = admit();
        let admitted_there = other.join().unwrap();
        assert_ne!(admitted_here, admitted_there);
    });
}

/// `retain_recent` must not remove a key that another thread has just used, which would reset its
/// limit.
#[test]
fn removing_stale_keys_admits_no_extra_caller() {
    let clock = FakeRelativeClock::default();
    let limiter = RateLimiter::hashmap_with_clock(ONE_PER_SECOND, clock.clone());
    let admit = || limiter.check_key(&1).is_ok();

    // Use the key once, and then leave it idle until it is stale.
    clock.advance(Duration::from_secs(1));
    assert!(admit());
    clock.advance(Duration::from_secs(3));

    thread::scope(|scope| {
        let other = scope.spawn(admit);
        limiter.retain_recent();
        let admitted_here = admit();
        let admitted_there = other.join().unwrap();
        assert_ne!(admitted_here, admitted_there);
    });
}
