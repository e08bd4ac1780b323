//! Checks the circuit breaker's guarantees with the `interleave` model checker.
//!
//! `holds(PREEMPTIONS, scenario)` runs a scenario under every schedule with up to that many
//! preemptions, and fails on a panic or a deadlock. It returns the number of schedules, which the
//! tests check to be sure that they explored something.
//!
//! `main.rs` replaces the threads, locks and clock with the checker's. Its `on_two_threads` runs a
//! closure on two threads at once and waits for both.

use std::future::ready;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::sync::{Arc, Barrier};
use std::time::Duration;

use interleave::{assert_explored, block_on, holds};
use tokio::time;

use crate::breaker::{CircuitBreaker, Policy, State};
use crate::on_two_threads;

const PREEMPTIONS: usize = 2;
const SECOND: Duration = Duration::from_secs(1);

/// Three failures open the circuit, unless a call has succeeded.
const POLICY: Policy = Policy {
    failure_percent: 100,
    window: Duration::MAX,
    min_calls: 3,
    call_timeout: SECOND,
    cooldown: SECOND,
};

/// Makes one call that counts as a failure, if the breaker lets it through.
fn fail(breaker: &CircuitBreaker) {
    let _ = block_on(breaker.call(ready(()), |()| true));
}

/// Each call waits for the other, which deadlocks if the breaker holds its lock during a call.
#[test]
fn calls_run_concurrently() {
    let schedules = holds(PREEMPTIONS, || {
        let breaker = CircuitBreaker::new(POLICY);
        let both_running = Arc::new(Barrier::new(2));
        on_two_threads(move || {
            let service = async { both_running.wait() };
            block_on(breaker.call(service, |_| false)).unwrap();
        });
    });
    assert_explored(schedules, 11..);
}

/// The circuit is open and its cooldown is over, so exactly one call may test the service.
#[test]
fn only_one_of_two_callers_becomes_the_probe() {
    let schedules = holds(PREEMPTIONS, || {
        let breaker = CircuitBreaker::new(Policy { min_calls: 1, ..POLICY });
        fail(&breaker);
        block_on(time::sleep(SECOND));

        let calls = Arc::new(AtomicU32::new(0));
        let counter = Arc::clone(&calls);
        on_two_threads(move || {
            let service = async { counter.fetch_add(1, SeqCst) };
            // The probe must fail. A success would close the circuit, and admit the second caller.
            let is_failure = |_: &u32| true;
            let _ = block_on(breaker.call(service, is_failure));
        });
        assert_eq!(calls.load(SeqCst), 1);
    });
    assert_explored(schedules, 11..);
}

/// It takes three failures to open the circuit, so these two alone must not, but one more must.
#[test]
fn two_concurrent_failures_are_each_counted_once() {
    let schedules = holds(PREEMPTIONS, || {
        let breaker = CircuitBreaker::new(POLICY);
        let shared = breaker.clone();
        on_two_threads(move || fail(&shared));
        assert_eq!(breaker.state(), State::Closed, "a failure was counted twice");

        fail(&breaker);
        assert_eq!(breaker.state(), State::Open, "a failure was lost");
    });
    assert_explored(schedules, 11..);
}
