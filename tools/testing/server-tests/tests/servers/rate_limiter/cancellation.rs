//! Tests the cancel safety of the rate limiter on Redis.
//!
//! Each test runs once for every point at which the call in `cancel_anywhere` can be dropped, which
//! then returns `None`. `.transpose().unwrap()` accepts that, but not a call that finished with an
//! error.

use std::time::Duration;

use cancel_anywhere::cancel_anywhere;
use rate_limiter::redis::{Rate, RateLimiter};

use crate::redis_checker::{connect, holds_on_redis};

/// The number of tokens in a full bucket. It refills by one an hour, so never during a test.
const BURST: u32 = 5;
const RATE: Rate = Rate::new(1, Duration::from_hours(1)).with_burst(BURST);

#[test]
fn a_cancelled_open_of_a_rate_limiter_changes_nothing() {
    holds_on_redis(async |url| {
        cancel_anywhere(RateLimiter::open(url, "api", RATE)).await.transpose().unwrap();

        let mut connection = connect(url).await;
        let keys = redis::cmd("DBSIZE").query_async::<u32>(&mut connection).await;
        assert_eq!(keys.unwrap(), 0);
    });
}

/// Cancels a call that asks for `count` tokens, and checks that it took all of them or none.
async fn takes_all_tokens_or_none(url: &str, count: u32, call: impl AsyncFnOnce(&RateLimiter)) {
    let limiter = RateLimiter::open(url, "api", RATE).await.unwrap();
    let finished = cancel_anywhere(call(&limiter)).await;

    // Count what is left. `acquire` hangs if the cancelled call still has its place in the queue.
    limiter.acquire().await.unwrap();
    let mut left = 1;
    while limiter.try_acquire().await.is_ok() {
        left += 1;
    }

    let took_all = left == BURST - count;
    let took_none = left == BURST && finished.is_none();
    assert!(took_all || took_none, "{left} tokens were left");
}

#[test]
fn a_cancelled_acquire_takes_all_of_its_tokens_or_none() {
    holds_on_redis(async |url| {
        let call = async |limiter: &RateLimiter| limiter.acquire().await.unwrap();
        takes_all_tokens_or_none(url, 1, call).await;
    });
    holds_on_redis(async |url| {
        let call = async |limiter: &RateLimiter| limiter.acquire_many(3).await.unwrap();
        takes_all_tokens_or_none(url, 3, call).await;
    });
}

#[test]
fn a_cancelled_try_acquire_takes_all_of_its_tokens_or_none() {
    holds_on_redis(async |url| {
        let call = async |limiter: &RateLimiter| limiter.try_acquire().await.unwrap();
        takes_all_tokens_or_none(url, 1, call).await;
    });
    holds_on_redis(async |url| {
        let call = async |limiter: &RateLimiter| limiter.try_acquire_many(3).await.unwrap();
        takes_all_tokens_or_none(url, 3, call).await;
    });
}
