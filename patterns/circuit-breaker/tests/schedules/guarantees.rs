//! `holds(2, scenario)` runs a scenario under every schedule with up to two preemptions. It
//! returns the number of schedules, which each test checks to be sure that it explored something.

use std::future::ready;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::sync::{Arc, Barrier};
use std::time::Duration;

use interleave::{block_on, holds};

use crate::breaker::{CircuitBreaker, Policy, State};
use crate::{on_two_threads, time};

const SECOND: Duration = Duration::from_secs(1);
const POLICY: Policy = Policy { failure_threshold: 3, call_timeout: SECOND, cooldown: SECOND };

fn fail(breaker: &CircuitBreaker) {
    let _ = block_on(breaker.call(ready(()), |()| true));
}

#[test]
fn calls_run_concurrently() {
    let schedules = holds(2, || {
        let breaker = CircuitBreaker::new(POLICY);
        let both_running = Arc::new(Barrier::new(2));
        on_two_threads(move || {
            let service = async { both_running.wait() };
            block_on(breaker.call(service, |_| false)).unwrap();
        });
    });
    assert!(schedules > 10);
}

#[test]
fn only_one_of_two_callers_becomes_the_probe() {
    let schedules = holds(2, || {
        let breaker = CircuitBreaker::new(Policy { failure_threshold: 1, ..POLICY });
        fail(&breaker);
        block_on(time::sleep(SECOND));

        let calls = Arc::new(AtomicU32::new(0));
        let counter = Arc::clone(&calls);
        on_two_threads(move || {
            let service = async { counter.fetch_add(1, SeqCst) };
            let _ = block_on(breaker.call(service, |_| true));
        });
        assert_eq!(calls.load(SeqCst), 1);
    });
    assert!(schedules > 10);
}

/// Two concurrent failures count as one if the calls overlap, and otherwise as two.
#[test]
fn concurrent_failures_are_neither_lost_nor_counted_twice() {
    let schedules = holds(2, || {
        let breaker = CircuitBreaker::new(POLICY);
        let shared = breaker.clone();
        on_two_threads(move || fail(&shared));
        assert_eq!(breaker.state(), State::Closed, "a failure was counted twice");

        fail(&breaker);
        fail(&breaker);
        assert_eq!(breaker.state(), State::Open, "both failures were lost");
    });
    assert!(schedules > 10);
}
