//! A stress test of the circuit breaker: tasks on real threads make calls that succeed, fail, time
//! out or are cancelled at random.
//!
//! Rounds repeat for a tenth of a second. Set `STRESS_SECONDS=180` for a longer run.

use std::env;
use std::future::{pending, ready};
use std::time::{Duration, Instant};

use circuit_breaker::{CallError, CircuitBreaker, Policy, State};
use futures_util::FutureExt;
use tokio::task::{JoinSet, yield_now};

const COOLDOWN: Duration = Duration::from_millis(1);
const CALLERS: usize = 4;
const CALLS_PER_CALLER: usize = 300;

const ALWAYS_FAILS: f64 = 1.0;
const FAILS_HALF_THE_TIME: f64 = 0.5;

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn random_operations_allow_one_probe_per_cooldown_and_never_prevent_recovery() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);

    while Instant::now() < end {
        run_round().await;
    }
}

/// The service is first down, then flaky, and finally healthy.
async fn run_round() {
    let policy =
        Policy { min_calls: 1, call_timeout: COOLDOWN, cooldown: COOLDOWN, ..Policy::default() };
    let breaker = CircuitBreaker::new(policy);
    let start = Instant::now();

    // One failure opens the circuit. From then on, every call that gets through is a probe.
    breaker.call(ready(()), |()| true).await.unwrap();
    let probes = call_concurrently(&breaker, ALWAYS_FAILS).await;
    assert!(COOLDOWN * probes <= start.elapsed(), "{probes} probes are too many");

    call_concurrently(&breaker, FAILS_HALF_THE_TIME).await;
    assert_eq!(*breaker.subscribe().borrow(), breaker.state(), "subscribers see a stale state");

    let recovery_start = Instant::now();
    loop {
        let result = breaker.call(ready(()), |()| false).await;
        if result.is_ok() {
            break;
        }
        assert!(recovery_start.elapsed() < Duration::from_mins(1), "the circuit stays open");
    }
    assert_eq!(breaker.state(), State::Closed);
}

/// Calls from several tasks, and returns how many calls were let through and not cancelled.
async fn call_concurrently(breaker: &CircuitBreaker, failure_rate: f64) -> u32 {
    let mut callers = JoinSet::new();
    for _ in 0..CALLERS {
        callers.spawn(run_caller(breaker.clone(), failure_rate));
    }
    callers.join_all().await.into_iter().sum()
}

async fn run_caller(breaker: CircuitBreaker, failure_rate: f64) -> u32 {
    let mut admitted = 0;
    for _ in 0..CALLS_PER_CALLER {
        let fails = fastrand::f64() < failure_rate;
        let result = match fastrand::u8(0..50) {
            // The call hangs until the breaker's timeout.
            0 => Some(breaker.call(pending(), |()| fails).await),
            // The call is cancelled after one poll.
            1..10 => breaker.call(pending(), |()| fails).now_or_never(),
            _ => Some(breaker.call(yield_now(), |()| fails).await),
        };

        if result.is_some_and(|result| result != Err(CallError::Open)) {
            admitted += 1;
        }
    }
    admitted
}
