//! Tests of races between two callers that wait for tokens. The clock is simulated.
//!
//! `holds(2, scenario)` runs a scenario under every schedule with up to two preemptions, and fails
//! if one panics or deadlocks. It returns the number of schedules, which each test checks to be
//! sure that it explored something.
//!
//! `main.rs` compiles this file once per variant. It provides that variant as `super::variant`, and
//! a wrapper for `pause`, which is async in only one variant.

use std::pin::pin;
use std::task::{Context, Waker};
use std::thread;
use std::time::Duration;

use interleave::{block_on, holds};
use tokio::time::Instant;

use super::pause;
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
    assert!(schedules > 10);
}

/// The simulated clock moves only while all threads are blocked, so spinning would never end.
#[test]
fn a_thread_sleeps_while_it_waits_for_its_token() {
    holds(0, || {
        let limiter = RateLimiter::new(Rate::per_second(1));
        let start = Instant::now();
        limiter.acquire_blocking();
        limiter.acquire_blocking();
        assert_eq!(start.elapsed(), SECOND);
    });
}

#[test]
fn a_pause_holds_back_a_thread_that_is_already_waiting() {
    holds(0, || {
        let limiter = RateLimiter::new(Rate::per_second(1));
        let start = Instant::now();
        limiter.acquire_blocking();
        let shared = limiter.clone();
        let waiter = thread::spawn(move || shared.acquire_blocking());

        thread::sleep(SECOND / 2);
        pause(&limiter, SECOND * 10);
        waiter.join().unwrap();
        assert_eq!(start.elapsed(), SECOND * 11, "the pause, and the time to earn a token");
    });
}

/// One task joins the queue and then drops its call. If that blocked the queue, the other call
/// would deadlock.
#[test]
fn a_cancelled_waiter_does_not_block_the_next() {
    let schedules = holds(2, || {
        let limiter = RateLimiter::new(Rate::per_second(1));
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
