//! Random operations on real threads. `STRESS_SECONDS=180` makes the run longer.

use std::env;
use std::future::{pending, ready};
use std::time::{Duration, Instant};

use circuit_breaker::{CallError, CircuitBreaker, Policy, State};
use futures_util::FutureExt;
use tokio::task::{JoinSet, yield_now};

const COOLDOWN: Duration = Duration::from_millis(1);

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn random_operations_allow_one_probe_per_cooldown_and_never_prevent_recovery() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);

    while Instant::now() < end {
        let policy = Policy { failure_threshold: 1, call_timeout: COOLDOWN, cooldown: COOLDOWN };
        let breaker = CircuitBreaker::new(policy);
        let start = Instant::now();
        breaker.call(ready(()), |()| true).await.unwrap();

        // While the service is down, every call that gets through is a probe.
        let probes = call_from_four_tasks(&breaker, 1.0).await;
        assert!(COOLDOWN * probes <= start.elapsed(), "{probes} probes are too many");

        call_from_four_tasks(&breaker, 0.5).await;
        assert_eq!(*breaker.subscribe().borrow(), breaker.state());

        let recovery = Instant::now();
        while breaker.call(ready(()), |()| false).await.is_err() {
            assert!(recovery.elapsed() < Duration::from_mins(1), "the circuit stays open");
        }
        assert_eq!(breaker.state(), State::Closed);
    }
}

/// Returns the number of calls that were let through and not cancelled.
async fn call_from_four_tasks(breaker: &CircuitBreaker, failure_rate: f64) -> u32 {
    let mut callers = JoinSet::new();
    for _ in 0..4 {
        let breaker = breaker.clone();
        callers.spawn(async move {
            let mut admitted = 0;
            for _ in 0..300 {
                let fails = fastrand::f64() < failure_rate;
                let result = match fastrand::u8(0..50) {
                    0 => Some(breaker.call(pending(), |()| fails).await),
                    1..10 => breaker.call(pending(), |()| fails).now_or_never(),
                    _ => Some(breaker.call(yield_now(), |()| fails).await),
                };
                if result.is_some_and(|result| result != Err(CallError::Open)) {
                    admitted += 1;
                }
            }
            admitted
        });
    }
    callers.join_all().await.into_iter().sum()
}
