//! Tests that waiting for tokens is cancel safe.
//!
//! `cancel_anywhere` marks a call, and returns `None` if it was cancelled. `holds` reruns a test on
//! a paused clock, once for every point at which a marked call can be dropped.
//!
//! `main.rs` compiles this file once per variant. It provides that variant as `super::variant`, and
//! async wrappers for the methods that are async in only one variant.

use cancel_anywhere::{cancel_anywhere, holds};
use tokio::time::{Instant, sleep_until};

use super::guarantees::SECOND;
use super::variant::{Rate, RateLimiter};
use super::{REPLY_CARRIES_TOKENS, available_tokens};

#[test]
fn a_cancelled_acquire_takes_no_token_and_delays_no_other_caller() {
    holds(async || cancel_a_waiter(1, RateLimiter::acquire).await);
}

#[test]
fn a_cancelled_acquire_many_takes_no_tokens_and_delays_no_other_caller() {
    holds(async || cancel_a_waiter(3, async |limiter| limiter.acquire_many(3).await).await);
}

/// Cancels a call that waits for `count` tokens, while another caller waits behind it.
///
/// The bucket is emptied first and earns one token per second, so times and tokens are easy to
/// compare.
async fn cancel_a_waiter(count: u32, acquire: impl AsyncFnOnce(&RateLimiter)) {
    let limiter = RateLimiter::new(Rate::per_second(1).with_burst(10));
    limiter.acquire_many(10).await;
    let start = Instant::now();
    let shared = limiter.clone();
    let next_caller = tokio::spawn(async move {
        shared.acquire().await;
        start.elapsed()
    });

    let acquired = cancel_anywhere(acquire(&limiter)).await;
    let waited = start.elapsed();

    // In the channel variant, a call that is cancelled after its tokens were due has taken them.
    let reply_was_sent = REPLY_CARRIES_TOKENS && waited >= SECOND * count;
    let taken = if acquired.is_some() || reply_was_sent { count } else { 0 };

    // The next caller is served once the first has left the queue and one more token is earned.
    assert_eq!(next_caller.await.unwrap(), waited.max(SECOND * (taken + 1)));

    // Of the eight tokens earned by then, the next caller has taken one.
    sleep_until(start + SECOND * 8).await;
    assert_eq!(available_tokens(&limiter).await, 8 - 1 - taken);
}
