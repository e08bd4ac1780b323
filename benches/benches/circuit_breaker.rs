//! Compares the circuit breaker with failsafe and recloser, which have no call timeout.

use std::future::ready;
use std::time::Duration;

use benches::{Contender, Scenario, race};
use circuit_breaker::{CircuitBreaker, Policy};
use criterion::Criterion;
use futures_util::FutureExt;
use tokio::runtime::Builder;

const HOUR: Duration = Duration::from_hours(1);

/// How long the threads run for one sample.
const SAMPLE_TIME: Duration = Duration::from_millis(20);

/// The number of calls between two checks for the end of a sample.
const BATCH_SIZE: u64 = 1_000;

pub(crate) fn run(criterion: &mut Criterion) {
    closed(criterion);
    open(criterion);
}

/// `circuit-breaker/closed` by threads: threads make calls that succeed at once; only this recipe
/// applies a timeout to them.
fn closed(criterion: &mut Criterion) {
    calls(criterion, "circuit-breaker/closed", Ok(()));
}

/// `circuit-breaker/open` by threads: the service is down, and every call is rejected.
fn open(criterion: &mut Criterion) {
    calls(criterion, "circuit-breaker/open", Err(()));
}

/// Compares the breakers in front of a service that always returns `result`.
fn calls(criterion: &mut Criterion, name: &str, result: Result<(), ()>) {
    let mut scenario = Scenario::new(criterion, name);
    for threads in [1, 2] {
        let contenders = vec![
            contender("breaker", threads, result.is_ok(), breaker(result)),
            #[cfg(feature = "competitors")]
            contender("failsafe", threads, result.is_ok(), competitors::failsafe(result)),
            #[cfg(feature = "competitors")]
            contender("recloser", threads, result.is_ok(), competitors::recloser(result)),
        ];
        scenario.compare(threads, contenders);
    }
}

/// Returns a function that makes a call with this `result`, and reports whether it succeeded.
fn breaker(result: Result<(), ()>) -> impl AsyncFn() -> bool + Sync {
    // Without a time window, the first ten failures open the circuit.
    let window = if result.is_ok() { Policy::default().window } else { Duration::ZERO };
    let policy = Policy { window, cooldown: HOUR, ..Policy::default() };
    let breaker = CircuitBreaker::new(policy);
    async move || breaker.call(ready(result), Result::is_err).await == Ok(Ok(()))
}

/// Times threads that repeat `call`. It must return `succeeds` without waiting.
fn contender<'a>(
    name: &'static str,
    threads: usize,
    succeeds: bool,
    call: impl AsyncFn() -> bool + Sync + 'a,
) -> Contender<'a> {
    let runtime = Builder::new_current_thread().enable_time().build().expect("a runtime");
    Contender::new(name, move |operations| {
        let race = race(threads, SAMPLE_TIME, |caller| {
            let _context = runtime.enter();
            while caller.next_calls(BATCH_SIZE) {
                let calls = async {
                    for _ in 0..BATCH_SIZE {
                        assert_eq!(call().await, succeeds);
                    }
                };
                calls.now_or_never().expect("no call waits");
            }
        });
        race.time_of(operations)
    })
}

#[cfg(feature = "competitors")]
mod competitors {
    use std::future::ready;
    use std::time::Duration;

    use failsafe::futures::CircuitBreaker as _;
    use failsafe::{Config, FailurePolicy as _, backoff, failure_policy};
    use recloser::{AsyncRecloser, Recloser};

    use super::HOUR;

    pub(super) fn failsafe(result: Result<(), ()>) -> impl AsyncFn() -> bool + Sync {
        // As in its default policy. The rate alone would not open before its window is over.
        let window = Duration::from_secs(10);
        let rate =
            failure_policy::success_rate_over_time_window(0.5, 20, window, backoff::constant(HOUR));
        let policy =
            rate.or_else(failure_policy::consecutive_failures(10, backoff::constant(HOUR)));
        let breaker = Config::new().failure_policy(policy).build();
        async move || breaker.call(ready(result)).await.is_ok()
    }

    pub(super) fn recloser(result: Result<(), ()>) -> impl AsyncFn() -> bool + Sync {
        let breaker: AsyncRecloser =
            Recloser::custom().closed_len(20).open_wait(HOUR).build().into();
        async move || breaker.call(ready(result)).await.is_ok()
    }
}
