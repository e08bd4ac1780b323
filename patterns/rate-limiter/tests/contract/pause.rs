//! Tests of `pause`, on tokio's paused clock.
//!
//! `main.rs` compiles this file once per variant. It provides that variant as `super::variant`, and
//! async wrappers for the methods that are async in only one variant.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::guarantees::{HOUR, MILLISECOND, SECOND, acquire, spawn_waiter};
use super::variant::{Rate, RateLimiter};
use super::{available_tokens, pause, try_acquire};

#[tokio::test(start_paused = true)]
async fn a_pause_holds_back_callers_that_are_already_waiting() {
    let limiter = RateLimiter::new(Rate::per_second(1));
    let start = Instant::now();
    acquire(&limiter, 1).await;
    let first = spawn_waiter(&limiter, 1).await;
    let second = spawn_waiter(&limiter, 1).await;

    sleep(SECOND / 2).await;
    pause(&limiter, SECOND * 10).await;

    assert_eq!(first.await.unwrap(), start + SECOND * 11);
    assert_eq!(second.await.unwrap(), start + SECOND * 12);
}

#[tokio::test(start_paused = true)]
async fn no_burst_follows_a_pause() {
    let limiter = RateLimiter::new(Rate::per_second(10).with_burst(5));
    let start = Instant::now();
    pause(&limiter, SECOND * 10).await;
    assert_eq!(available_tokens(&limiter).await, 0);

    for expected_millis in [10_000, 10_100, 10_200] {
        acquire(&limiter, 1).await;
        assert_eq!(start.elapsed(), MILLISECOND * expected_millis);
    }
}

#[tokio::test(start_paused = true)]
async fn of_overlapping_pauses_the_latest_end_counts() {
    let limiter = RateLimiter::new(Rate::per_second(1));
    let start = Instant::now();
    pause(&limiter, SECOND * 10).await;
    let waiter = spawn_waiter(&limiter, 1).await;

    sleep(SECOND * 5).await;
    pause(&limiter, SECOND * 10).await;
    pause(&limiter, SECOND).await;

    assert_eq!(waiter.await.unwrap(), start + SECOND * 15);
}

#[tokio::test(start_paused = true)]
async fn the_retry_delay_includes_the_pause() {
    let limiter = RateLimiter::new(Rate::per_second(1));
    pause(&limiter, SECOND * 10).await;
    spawn_waiter(&limiter, 1).await;

    let error = try_acquire(&limiter, 1).await.unwrap_err();
    assert_eq!(error.retry_after, SECOND * 11, "the pause, and one token for the waiter");
    sleep(error.retry_after).await;
    assert_eq!(try_acquire(&limiter, 1).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn a_huge_pause_does_not_overflow() {
    let limiter = RateLimiter::new(Rate::per_second(1));
    acquire(&limiter, 1).await;
    pause(&limiter, Duration::from_secs(u64::MAX)).await;

    assert_eq!(try_acquire(&limiter, 1).await.unwrap_err().retry_after, Duration::MAX);
    assert!(timeout(HOUR, limiter.acquire()).await.is_err());
}
