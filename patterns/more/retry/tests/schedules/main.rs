//! Runs the retry budget under every thread schedule with up to two preemptions.
//!
//! The `extern crate` lines replace the real threads, locks and clock with the checker's, and the
//! recipe is compiled from its source file so that the replacement applies to it.

#![allow(dead_code, unreachable_pub, reason = "the recipe's public items are private here")]

extern crate interleave as parking_lot;
extern crate interleave as std;
extern crate interleave_tokio as tokio;

#[path = "../../src/retry.rs"]
mod retry;

use std::future::ready;
use std::thread;
use std::time::Duration;

use interleave::{assert_explored, block_on, holds};

use crate::retry::{Next, Policy, Retry};

/// Makes a call that always fails, and returns the number of attempts.
fn count_attempts(retry: &Retry) -> u32 {
    let mut attempts = 0;
    let operation = || {
        attempts += 1;
        ready(())
    };
    block_on(retry.run(operation, |()| Next::Retry));
    attempts
}

/// `holds` returns the number of schedules, which the test checks to be sure that it explored some.
#[test]
fn only_one_of_two_callers_gets_the_last_retry() {
    let schedules = holds(2, || {
        // The budget is empty, so only the free retry is left.
        let retry = Retry::new(Policy {
            max_retries: 1,
            initial_backoff: Duration::ZERO,
            max_backoff: Duration::ZERO,
            budget_percent: 0,
        });

        let shared = retry.clone();
        let other = thread::spawn(move || count_attempts(&shared));
        let first = count_attempts(&retry);
        let second = other.join().unwrap();

        assert_eq!(first + second, 3, "two first attempts and one retry");
    });
    assert_explored(schedules, 6..);
}
