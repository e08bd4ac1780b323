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
        "A call fails. An hour later, Alice and Bob both ask whether they may call.",
        || {
            let breaker = after_a_pause();
            thread::sleep(Duration::from_mins(59));
            let [alice, bob] =
                together([role("alice", || breaker.allow()), role("bob", || breaker.allow())]);
            assert!(alice || bob, "neither may make the trial call");
            assert!(alice != bob, "both may make the trial call");
        },
    );

    judge.check(
        "The first trial never reports its result. A minute later, a second one fails, and \
         after another minute a third succeeds.",
        || {
            let breaker = after_a_pause();
            assert!(breaker.allow(), "there is no first trial");
            a_minute_passes(&breaker);
            assert!(breaker.allow(), "there is no second trial");
            assert!(!breaker.allow(), "a call is allowed during the second trial");
            thread::sleep(Duration::from_secs(30));
            breaker.report_failure();
            a_minute_passes(&breaker);
            assert!(breaker.allow(), "there is no third trial");
            breaker.report_success();
            let allowed = together(["alice", "bob"].map(|name| role(name, || breaker.allow())));
            assert!(allowed == [true, true], "calls are refused after the success");
        },
    );
}

/// Returns a breaker whose last call failed just over a minute ago.
fn after_a_pause() -> Breaker {
    let breaker = Breaker::default();
    breaker.report_failure();
    a_minute_passes(&breaker);
    breaker
}

/// Advances the simulated time by 61 seconds, so that it does not matter whether a pause includes
/// its last instant. Until then, the breaker must refuse calls.
fn a_minute_passes(breaker: &Breaker) {
    for seconds in [59, 2] {
        assert!(!breaker.allow(), "a call is allowed before the minute is over");
        thread::sleep(Duration::from_secs(seconds));
    }
    note!("a minute passes");
}
