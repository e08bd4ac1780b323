//! Tests of races between two callers that wait for tokens. The clock is simulated.
//!
//! `holds(2, scenario)` runs a scenario under every schedule with up to two preemptions, and fails
//! if one panics or deadlocks. It returns the number of schedules, which each test checks to be
//! sure that it explored something.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.

use std::time::Duration;

use interleave::{block_on, holds};
use tokio::time::Instant;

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
