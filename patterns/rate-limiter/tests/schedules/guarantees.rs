//! Tests of races with a caller that waits for tokens. The clock is simulated.
//!
//! `holds(2, scenario)` runs a scenario under every schedule with up to two preemptions, and fails
//! if one panics or deadlocks. It returns the number of schedules, which each test checks to be
//! sure that it explored something.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.
//! `super::finish` waits for a method that is async in only one variant.

use std::thread;
use std::time::Duration;

use interleave::{assert_explored, block_on, calm, holds};
use tokio::time::Instant;

use super::finish;
use super::variant::{Rate, RateLimiter};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn two_callers_never_get_the_same_tokens() {
    let schedules = holds(2, || {
        let limiter = RateLimiter::new(Rate::per_second(1).with_burst(2));
        let start = Instant::now();

        let shared = limiter.clone();
        let other = tokio::spawn(async move { shared.acquire_many(2).await });
        block_on(limiter.acquire());
        block_on(other).unwrap();

        assert!(start.elapsed() >= SECOND, "the third token takes a second to earn");
    });
    assert_explored(schedules, 11..);
}

#[test]
fn a_new_rate_wakes_a_task_that_is_about_to_sleep() {
    raise_the_rate_during(|limiter| block_on(limiter.acquire()));
}

#[test]
fn a_new_rate_wakes_a_thread_that_is_about_to_sleep() {
    raise_the_rate_during(RateLimiter::acquire_blocking);
}

/// At the first rate the next token is never due, so a lost wakeup shows as a deadlock.
#[allow(clippy::unit_arg, reason = "`set_rate` returns a future in the channel variant")]
fn raise_the_rate_during(acquire: fn(&RateLimiter)) {
    let schedules = holds(2, move || {
        let limiter = RateLimiter::new(Rate::new(1, Duration::MAX));
        calm(|| block_on(limiter.acquire()));

        let shared = limiter.clone();
        let setter = thread::spawn(move || finish(shared.set_rate(u32::MAX)));
        acquire(&limiter);
        setter.join().unwrap();
    });
    assert_explored(schedules, 4..);
}
