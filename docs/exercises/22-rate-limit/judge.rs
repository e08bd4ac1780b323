//! Judges the exercise `rate-limit`: a request must be allowed exactly if fewer than two were
//! allowed in the last minute.
//!
//! The runner compiles this file with the reader's `rate_limit.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use std::thread;
use std::time::Duration;

use exercises::{Judge, calm, note, role, together};

use super::rate_limit::RateLimiter;

const LIMIT: usize = 2;
const WINDOW_SECONDS: f64 = 60.0;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check(
        "Two requests come 59 seconds after the start, and two more at 61 seconds.",
        || {
            requests_at(&[59.0, 59.0, 61.0, 61.0]);
        },
    );

    judge.check("Requests come at irregular times.", || {
        requests_at(&[1.5, 50.0, 55.0, 61.25, 61.75, 63.0, 111.0, 112.0, 300.0, 300.0, 300.0]);
    });

    judge.check("One request has been allowed. Then two workers ask at the same time.", || {
        let limiter = RateLimiter::start();
        assert!(calm(|| limiter.allow()), "the first request is refused");
        let [first, second] =
            together([role("worker-1", || limiter.allow()), role("worker-2", || limiter.allow())]);
        assert!(first || second, "both are refused");
        assert!(first != second, "both are allowed, which makes three requests");
    });
}

/// Makes a request at each of these simulated times since the start, and checks every answer.
fn requests_at(seconds: &[f64]) {
    let limiter = RateLimiter::start();
    let mut allowed = Vec::new();
    let mut before = 0.0;
    for &now in seconds {
        thread::sleep(Duration::from_secs_f64(now - before));
        before = now;
        allowed.retain(|earlier| now - earlier < WINDOW_SECONDS);

        let is_allowed = limiter.allow();
        let answer = if is_allowed { "allowed" } else { "refused" };
        note!("the request at {now} s is {answer}");
        assert!(
            is_allowed == (allowed.len() < LIMIT),
            "it is {answer}, although the last minute has requests at {allowed:?}"
        );
        if is_allowed {
            allowed.push(now);
        }
    }
}
