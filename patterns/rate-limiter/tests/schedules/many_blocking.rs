//! Tests of `acquire_many_blocking`, on the checker's simulated clock.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.

use interleave::holds;
use tokio::time::Instant;

use super::variant::{Rate, RateLimiter};

#[test]
fn a_thread_waits_for_all_of_its_tokens_and_takes_them() {
    holds(0, || {
        let limiter = RateLimiter::new(Rate::per_second(1).with_burst(3));
        let start = Instant::now();
        for (count, seconds) in [(2, 0), (3, 2), (2, 4)] {
            limiter.acquire_many_blocking(count);
            assert_eq!(start.elapsed().as_secs(), seconds);
        }
    });
}

#[test]
#[should_panic(expected = "2 tokens exceed the burst of 1")]
fn blocking_for_more_than_the_burst_panics() {
    holds(0, || RateLimiter::new(Rate::per_second(1)).acquire_many_blocking(2));
}
