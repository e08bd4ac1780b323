//! Compares the circuit breaker with failsafe and recloser, which have no call timeout.

use std::future::ready;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use benches::{Contender, Scenario, race, settings};
use circuit_breaker::{CircuitBreaker, Policy};
use criterion::{Criterion, criterion_group, criterion_main};
use failsafe::futures::CircuitBreaker as _;
use failsafe::{Config, backoff, failure_policy};
use futures_util::FutureExt;
use recloser::{AsyncRecloser, Recloser};
use tokio::runtime::Builder;

const HOUR: Duration = Duration::from_hours(1);

/// `circuit-breaker/closed` by threads: threads make calls that succeed at once; only this recipe
/// applies a timeout to them.
fn closed(criterion: &mut Criterion) {
    calls(criterion, "circuit-breaker/closed", Ok(()));
}

/// `circuit-breaker/open` by threads: the service is down, and every call is rejected.
fn open(criterion: &mut Criterion) {
    calls(criterion, "circuit-breaker/open", Err(()));
}

fn calls(criterion: &mut Criterion, name: &str, result: Result<(), ()>) {
    let policy = Policy { failure_threshold: 5, call_timeout: HOUR, cooldown: HOUR };
    let ours = CircuitBreaker::new(policy);
    let policy = failure_policy::consecutive_failures(5, backoff::constant(HOUR));
    let failsafe = Config::new().failure_policy(policy).build();
    let recloser: AsyncRecloser = Recloser::custom().closed_len(5).open_wait(HOUR).build().into();

    let ours = async || ours.call(ready(result), Result::is_err).await == Ok(Ok(()));
    let failsafe = async || failsafe.call(ready(result)).await.is_ok();
    let recloser = async || recloser.call(ready(result)).await.is_ok();
    let mut scenario = Scenario::new(criterion, name);
    for threads in [1, 2] {
        let all = vec![
            contender("breaker", threads, result.is_ok(), ours),
            contender("failsafe", threads, result.is_ok(), failsafe),
            contender("recloser", threads, result.is_ok(), recloser),
        ];
        scenario.compare(threads, all);
    }
}

fn contender<'a>(
    name: &'static str,
    threads: usize,
    succeeds: bool,
    call: impl AsyncFn() -> bool + Sync + 'a,
) -> Contender<'a> {
    let runtime = Builder::new_current_thread().enable_time().build().expect("a runtime");
    Contender::new(name, move |operations| {
        let race = race(threads, Duration::from_millis(20), |stop| {
            let _context = runtime.enter();
            let mut done = 0;
            while !stop.load(Relaxed) {
                let calls = async {
                    for _ in 0..1_000 {
                        assert_eq!(call().await, succeeds);
                    }
                };
                calls.now_or_never().expect("no call waits");
                done += 1_000;
            }
            done
        });
        race.time_of(operations)
    })
}

criterion_group! { name = all; config = settings(); targets = closed, open }
criterion_main!(all);
