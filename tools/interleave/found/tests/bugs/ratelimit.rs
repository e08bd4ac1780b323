//! Race conditions in ratelimit, a token bucket, when its rate is changed during a refill.
//!
//! Each test expects the correct behavior, so `cargo interleave test` finds a schedule in which it
//! panics or deadlocks.

use std::thread;
use std::time::Duration;

use ratelimit::{Clock, Ratelimiter};

/// A clock that always reports the same elapsed time.
struct Elapsed(Duration);

impl Clock for Elapsed {
    fn elapsed(&self) -> Duration {
        self.0
    }
}

/// The limit changes from 100 tokens per 100 seconds to 1 per second, which is the same rate. A
/// concurrent refill can combine the old amount with the new period, and add 100 per second.
#[test]
fn set_rate_per_changes_rate_and_period_together() {
    let limiter = Ratelimiter::with_clock(100, Elapsed(Duration::from_secs(10)));
    limiter.set_period(Duration::from_secs(100));

    thread::scope(|scope| {
        scope.spawn(|| limiter.set_rate_per(1, Duration::from_secs(1)));
        assert!(limiter.try_wait_n(11).is_err(), "11 tokens were granted in 10 seconds");
    });
}

/// A refill can run at the old rate after `set_rate(0)` has removed the maximum.
#[test]
fn disabling_the_limit_briefly_does_not_overfill_the_bucket() {
    let limiter = Ratelimiter::with_clock(1, Elapsed(Duration::from_secs(1_000)));

    thread::scope(|scope| {
        scope.spawn(|| limiter.try_wait());
        limiter.set_rate(0);
        limiter.set_rate(1);
    });

    assert!(limiter.available() <= limiter.max_tokens());
}
