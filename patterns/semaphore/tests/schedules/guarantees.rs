//! Tests that the semaphore keeps its guarantees however its callers are interleaved.
//!
//! `holds(n, scenario)` runs a scenario under every thread schedule with up to `n` preemptions, and
//! fails if any of them panics or deadlocks. It returns the number of schedules, which each test
//! checks to be sure that it explored something.
//!
//! `main.rs` compiles this file once per variant and provides that variant as `super::variant`.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::task::{Context, Waker};
use std::thread::{self, JoinHandle};

use interleave::{assert_explored, holds};

use super::variant::Semaphore;

/// Calls `run` on a new thread with a clone of the semaphore.
fn spawn(semaphore: &Semaphore, run: impl FnOnce(Semaphore) + Send + 'static) -> JoinHandle<()> {
    let semaphore = semaphore.clone();
    thread::spawn(move || run(semaphore))
}

/// Starts waiting for `count` permits and then drops the future.
fn acquire_and_cancel(semaphore: &Semaphore, count: usize) {
    let future = pin!(semaphore.acquire_many(count));
    let _ = future.poll(&mut Context::from_waker(Waker::noop()));
}

#[test]
fn no_more_permits_are_in_use_than_the_total() {
    let schedules = holds(2, || {
        let semaphore = Semaphore::new(3);
        let in_use = Arc::new(AtomicUsize::new(0));
        // Two callers that each take two of the three permits must never hold them together.
        let use_two = move |semaphore: Semaphore| {
            let _permit = semaphore.acquire_many_blocking(2);
            let others = in_use.fetch_add(2, SeqCst);
            assert_eq!(others, 0, "more permits are in use than exist");
            in_use.fetch_sub(2, SeqCst);
        };

        let other = spawn(&semaphore, use_two.clone());
        use_two(semaphore.clone());
        other.join().unwrap();
        assert_eq!(semaphore.available_permits(), 3, "a permit was lost or released twice");
    });
    assert_explored(schedules, 11..);
}

#[test]
fn a_newcomer_does_not_overtake_a_waiter() {
    holds(0, || {
        let semaphore = Semaphore::new(2);
        let held = semaphore.try_acquire();
        let context = &mut Context::from_waker(Waker::noop());
        let mut waiter = pin!(semaphore.acquire_many(2));
        let mut newcomer = pin!(semaphore.acquire());
        assert!(waiter.as_mut().poll(context).is_pending(), "more permits are in use than exist");

        assert!(newcomer.as_mut().poll(context).is_pending(), "a newcomer took a waiter's permit");
        assert!(semaphore.try_acquire().is_err(), "`try_acquire` took a waiter's permit");

        drop(held);
        assert!(newcomer.poll(context).is_pending(), "a release served the newcomer first");
        assert!(waiter.poll(context).is_ready(), "a release did not reach the first waiter");
    });
}

#[test]
fn two_callers_that_both_want_all_permits_do_not_deadlock() {
    let schedules = holds(2, || {
        let semaphore = Semaphore::new(2);
        let other = spawn(&semaphore, |semaphore| drop(semaphore.acquire_many_blocking(2)));
        drop(semaphore.acquire_many_blocking(2));
        other.join().unwrap();
    });
    assert_explored(schedules, 11..);
}

#[test]
fn a_release_that_races_with_a_cancellation_reaches_the_other_waiter() {
    let schedules = holds(2, || {
        let semaphore = Semaphore::new(1);
        let held = semaphore.try_acquire();
        let cancelled = spawn(&semaphore, |semaphore| acquire_and_cancel(&semaphore, 1));
        let waiter = spawn(&semaphore, |semaphore| drop(semaphore.acquire_blocking()));

        drop(held);
        cancelled.join().unwrap();
        waiter.join().unwrap();
        assert_eq!(semaphore.available_permits(), 1, "a permit was lost or released twice");
    });
    assert_explored(schedules, 51..);
}

#[test]
fn try_acquire_succeeds_while_there_are_enough_permits_for_all() {
    let schedules = holds(2, || {
        let semaphore = Semaphore::new(3);
        let trying = spawn(&semaphore, |semaphore| assert!(semaphore.try_acquire().is_ok()));
        let waiting = spawn(&semaphore, |semaphore| drop(semaphore.acquire_blocking()));

        assert!(semaphore.try_acquire().is_ok());
        trying.join().unwrap();
        waiting.join().unwrap();
    });
    assert_explored(schedules, 51..);
}

#[test]
fn the_loser_of_a_race_for_the_last_permit_releases_nothing() {
    let schedules = holds(2, || {
        let semaphore = Semaphore::new(1);
        let shared = semaphore.clone();
        let other = thread::spawn(move || shared.try_acquire());
        let ours = semaphore.try_acquire();
        let theirs = other.join().unwrap();

        assert_ne!(ours.is_ok(), theirs.is_ok());
        assert_eq!(semaphore.available_permits(), 0);
    });
    assert_explored(schedules, 3..);
}

#[test]
fn a_failed_attempt_keeps_no_permits() {
    let schedules = holds(2, || {
        let semaphore = Semaphore::new(2);
        let other = spawn(&semaphore, |semaphore| drop(semaphore.try_acquire_many(2)));
        drop(semaphore.try_acquire_many(2));

        other.join().unwrap();
        assert_eq!(semaphore.available_permits(), 2, "a permit was lost or released twice");
    });
    assert_explored(schedules, 3..);
}

#[test]
fn a_hopeless_attempt_does_not_make_another_one_fail() {
    let schedules = holds(2, || {
        let semaphore = Semaphore::new(2);
        let _held = semaphore.try_acquire();
        let other = spawn(&semaphore, |semaphore| assert!(semaphore.try_acquire_many(2).is_err()));

        assert!(semaphore.try_acquire().is_ok());
        other.join().unwrap();
    });
    assert_explored(schedules, 3..);
}
