//! Cancel safety of the methods that are async only in the channel variant.

use std::time::Duration;

use cancel_anywhere::{cancel_anywhere, holds};
use rate_limiter::channel::RateLimiter;

const HOUR: Duration = Duration::from_hours(1);

#[test]
fn a_cancelled_try_acquire_takes_all_of_its_tokens_or_none() {
    holds(async || {
        let limiter = RateLimiter::new(1, HOUR, 10);
        let one = cancel_anywhere(limiter.try_acquire()).await;
        let three = cancel_anywhere(limiter.try_acquire_many(3)).await;

        match 10 - limiter.available_tokens().await {
            0 => assert!(one.is_none() && three.is_none()),
            1 => assert!(three.is_none()),
            3 => assert!(one.is_none()),
            taken => assert_eq!(taken, 4),
        }
    });
}

#[test]
fn a_cancelled_available_tokens_changes_nothing() {
    holds(async || {
        let limiter = RateLimiter::new(1, HOUR, 10);
        cancel_anywhere(limiter.available_tokens()).await;
        assert_eq!(limiter.available_tokens().await, 10);
    });
}
