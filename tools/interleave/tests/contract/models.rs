//! Compares the checker's models of `crossbeam_channel` and `parking_lot` with the real crates.
//!
//! The scenarios in `steps.rs` are included twice: `real` runs them on real threads, and `modelled`
//! runs them under the checker.
//!
//! `holds(bound, scenario)` checks that the scenario passes under every schedule with up to `bound`
//! preemptions, and returns the number of schedules. `fails(scenario)` returns the failing schedule
//! with the fewest preemptions.

use std::sync::Arc;
use std::time::Duration;

use interleave::models::sync::{Condvar, Mutex};
use interleave::{fails, holds, threads_may_panic};
use shuttle::thread;

mod real {
    use crossbeam_channel as channels;
    use parking_lot as locks;
    use std::thread::{spawn, yield_now};

    fn advance(_: std::time::Duration) {} // Real time passes by itself.

    include!("steps.rs");
}

mod modelled {
    use interleave::models::clock::advance;
    use interleave::models::{channels, sync as locks};
    use interleave::thread::{spawn, yield_now};

    include!("steps.rs");
}

#[test]
fn random_channel_calls_return_the_same_as_crossbeam() {
    for seed in 0..500 {
        let expected = real::random_channel_calls(seed);
        holds(0, move || {
            let results = modelled::random_channel_calls(seed);
            assert_eq!(results, expected, "seed {seed}");
        });
    }
}

#[test]
fn capacity_and_is_full_return_the_same_as_crossbeam() {
    holds(0, || assert_eq!(modelled::capacity_and_fullness(), real::capacity_and_fullness()));
}

/// Runs a scenario of `steps.rs` once on real threads, and then under every schedule.
macro_rules! check_both {
    ($scenario:ident, preemptions = $bound:literal) => {{
        real::$scenario();
        let schedules = holds($bound, modelled::$scenario);
        assert!(schedules > 10, "{schedules} schedules are too few for threads that interact");
    }};
}

#[test]
fn blocked_threads_are_woken_by_the_same_events() {
    check_both!(all_messages_arrive_before_the_disconnect, preemptions = 2);
    check_both!(a_disconnect_wakes_a_blocked_thread, preemptions = 2);
    check_both!(recv_timeout_ends_at_the_timeout_or_a_message, preemptions = 2);
    check_both!(notify_one_wakes_a_waiter, preemptions = 2);
    check_both!(notify_all_wakes_every_waiter, preemptions = 1);
    check_both!(wait_for_times_out_and_locks_again, preemptions = 2);
}

#[test]
fn a_lock_and_a_thread_survive_a_panic_like_the_real_ones() {
    real::locks_and_threads_survive_panics();
    holds(2, || {
        threads_may_panic();
        modelled::locks_and_threads_survive_panics();
    });
}

#[test]
fn an_rwlock_is_poisoned_by_a_writer_that_panics() {
    holds(0, || {
        threads_may_panic();
        let lock = Arc::new(interleave::sync::RwLock::new(1));
        let theirs = Arc::clone(&lock);
        let writer = interleave::thread::spawn(move || {
            let _guard = theirs.write().unwrap();
            panic!("on purpose");
        });
        assert!(!lock.is_poisoned());

        writer.join().unwrap_err();
        assert!(lock.is_poisoned());
        assert!(lock.read().is_err());

        lock.clear_poison();
        assert!(!lock.is_poisoned());
        assert_eq!(*lock.read().unwrap(), 1);
        assert_eq!(format!("{lock:?}"), format!("{:?}", std::sync::RwLock::new(1)));
    });
}

#[test]
fn a_timeout_of_zero_receives_the_message_of_a_blocked_sender() {
    holds(2, || {
        let (sender, receiver) = interleave::sync::mpsc::sync_channel(0);
        interleave::thread::spawn(move || sender.send(1));
        interleave::until_others_wait();

        assert_eq!(receiver.recv_timeout(Duration::ZERO), Ok(1));
    });
}

/// The number can change only if `wait_for` releases the mutex, so the checker must find a failure.
#[test]
fn a_wait_with_an_expired_timeout_still_unlocks() {
    struct Shared {
        number: Mutex<u32>,
        changed: Condvar,
    }

    let schedule = fails(|| {
        let shared = Arc::new(Shared { number: Mutex::new(0), changed: Condvar::new() });
        let theirs = Arc::clone(&shared);
        let other = thread::spawn(move || *theirs.number.lock() += 1);

        let mut number = shared.number.lock();
        let before = *number;
        shared.changed.wait_for(&mut number, Duration::ZERO);

        assert!(*number == before, "the other thread had the lock");
        drop(number);
        other.join().unwrap();
    });

    assert_eq!(schedule.message(), "the other thread had the lock");
}

/// A real channel would hand the message to a waiting receiver. The model does not support that,
/// and panics instead of behaving differently.
#[test]
fn sending_with_a_capacity_of_zero_panics() {
    let schedule = fails(|| {
        let (sender, _receiver) = interleave::models::channels::bounded(0);
        let _ = sender.try_send(1);
    });

    assert!(schedule.message().contains("capacity of zero"), "{schedule}");
}
