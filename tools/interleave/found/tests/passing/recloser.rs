//! Concurrent calls through recloser's circuit breaker.
//!
//! `cargo interleave test` runs these tests under many thread schedules, and has found none that
//! fails.

use std::thread;
use std::time::Duration;

use recloser::{Error, Recloser};

/// Makes a call that fails, and returns its error, or `Rejected` if the breaker is open.
fn fail(breaker: &Recloser) -> Error<()> {
    breaker.call(|| Err::<(), ()>(())).unwrap_err()
}

/// Makes a call that succeeds. Panics if the breaker rejects it.
fn succeed(breaker: &Recloser) {
    breaker.call(|| Ok::<(), ()>(())).unwrap();
}

#[test]
fn two_concurrent_failures_open_the_breaker() {
    let breaker = Recloser::custom().closed_len(1).build();

    thread::scope(|scope| {
        scope.spawn(|| fail(&breaker));
        fail(&breaker);
    });

    assert!(matches!(fail(&breaker), Error::Rejected));
}

#[test]
fn two_concurrent_successes_close_the_breaker() {
    let cooldown = Duration::from_secs(1);
    let breaker = Recloser::custom().closed_len(1).half_open_len(1).open_wait(cooldown).build();

    // Open the breaker, and wait until it is half-open.
    fail(&breaker);
    fail(&breaker);
    thread::sleep(2 * cooldown);

    thread::scope(|scope| {
        scope.spawn(|| succeed(&breaker));
        succeed(&breaker);
    });

    // A half-open breaker would open again after this failure.
    fail(&breaker);
    succeed(&breaker);
}
