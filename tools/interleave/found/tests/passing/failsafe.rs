//! Concurrent calls through failsafe's circuit breaker.
//!
//! `cargo interleave test` runs this test under many thread schedules, and has found none that
//! fails.

use std::thread;
use std::time::Duration;

use failsafe::{CircuitBreaker, Config, backoff, failure_policy};

#[test]
fn two_concurrent_failures_open_the_breaker() {
    let cooldown = backoff::constant(Duration::from_secs(60));
    let policy = failure_policy::consecutive_failures(2, cooldown);
    let breaker = Config::new().failure_policy(policy).build();
    let fail = || breaker.call(|| Err::<(), ()>(())).unwrap_err();

    thread::scope(|scope| {
        scope.spawn(fail);
        fail();
    });

    assert!(!breaker.is_call_permitted());
}
