//! `holds(2, scenario)` runs a scenario under every schedule with up to two preemptions. It
//! returns the number of schedules, which each test checks to be sure that it explored something.

use std::pin::pin;
use std::task::{Context, Waker};

use interleave::{block_on, holds};
use tokio::time::Instant;

use super::variant::RateLimiter;
use crate::SECOND;

#[test]
fn two_callers_never_get_the_same_tokens() {
    let schedules = holds(2, || {
        let limiter = RateLimiter::new(1, SECOND, 2);
        let start = Instant::now();

        let shared = limiter.clone();
        let other = tokio::spawn(async move { shared.acquire_many(2).await });
        block_on(limiter.acquire());
        block_on(other).unwrap();

        assert!(start.elapsed() >= SECOND, "the third token takes a second to earn");
    });
    assert!(schedules > 10);
}

#[test]
fn a_cancelled_waiter_does_not_block_the_next() {
    let schedules = holds(2, || {
        let limiter = RateLimiter::new(1, SECOND, 1);
        block_on(limiter.acquire());

        let shared = limiter.clone();
        let cancelled = tokio::spawn(async move {
            let mut future = pin!(shared.acquire());
            // The first poll may only yield, so it takes two to be sure of reaching the queue.
            for _ in 0..2 {
                let poll = future.as_mut().poll(&mut Context::from_waker(Waker::noop()));
                if poll.is_ready() {
                    break;
                }
            }
        });
        block_on(limiter.acquire());
        block_on(cancelled).unwrap();
    });
    assert!(schedules > 10);
}
