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
        assert_ne!(admit(), other.join().unwrap());
    });
}

#[test]
fn removing_stale_keys_admits_no_extra_caller() {
    let clock = FakeRelativeClock::default();
    let limiter = RateLimiter::hashmap_with_clock(ONE_PER_SECOND, clock.clone());
    let admit = || limiter.check_key(&1).is_ok();
    clock.advance(Duration::from_secs(1));
    assert!(admit());
    clock.advance(Duration::from_secs(3));

    thread::scope(|scope| {
        let other = scope.spawn(admit);
        limiter.retain_recent();
        assert_ne!(admit(), other.join().unwrap());
    });
}
