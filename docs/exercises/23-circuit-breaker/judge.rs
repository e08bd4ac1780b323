//! Judges the exercise `circuit-breaker`: a minute after a failure, exactly one caller must be
//! allowed a trial call, and a trial that never reports back must not block calls forever.
//!
//! The runner compiles this file with the reader's `circuit_breaker.rs`. Each scenario runs under
//! many thread schedules, and fails if one of them panics or deadlocks.

use std::thread;
use std::time::Duration;

use exercises::{Judge, note, role, together};

use super::circuit_breaker::Breaker;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check(
        "A call fails. A minute later, Alice and Bob both ask whether they may call.",
        || {
            let breaker = after_a_pause();
            let [alice, bob] =
                together([role("alice", || breaker.allow()), role("bob", || breaker.allow())]);
            assert!(alice || bob, "neither may make the trial call");
            assert!(alice != bob, "both may make the trial call");
        },
    );

    judge.check(
        "The first trial never reports its result. A minute later, a second one succeeds.",
        || {
            let breaker = after_a_pause();
            assert!(breaker.allow(), "there is no first trial");
            a_minute_passes();
            assert!(breaker.allow(), "there is no second trial");
            breaker.report_success();
            assert!(breaker.allow() && breaker.allow(), "calls are refused after the success");
        },
    );
}

/// Returns a breaker whose last call failed just over a minute ago.
fn after_a_pause() -> Breaker {
    let breaker = Breaker::default();
    breaker.report_failure();
    assert!(!breaker.allow(), "a call is allowed right after the failure");
    a_minute_passes();
    breaker
}

/// Advances the simulated time by 61 seconds, so that it does not matter whether a pause includes
/// its last instant.
fn a_minute_passes() {
    thread::sleep(Duration::from_secs(61));
    note!("a minute passes");
}
