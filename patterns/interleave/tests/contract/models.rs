//! Compares the models with the real primitives. `steps.rs` is compiled once against each.

use std::sync::Arc;
use std::time::Duration;

use interleave::models::sync::{Condvar, Mutex};
use interleave::{fails, holds, threads_may_panic};
use shuttle::thread;

/// A timeout that is short enough for the real primitives.
const SOON: Duration = Duration::from_millis(1);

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
        let expected = real::calls(seed);
        holds(0, move || assert_eq!(modelled::calls(seed), expected, "seed {seed}"));
    }
}

#[test]
fn blocked_threads_are_woken_by_the_same_events() {
    let same = |on_real: fn(), modelled: fn(), preemptions| {
        on_real();
        let schedules = holds(preemptions, modelled);
        assert!(schedules > 10, "{schedules} schedules are too few for threads that interact");
    };
    same(real::values, modelled::values, 2);
    same(real::last_ends, modelled::last_ends, 2);
    same(real::channel_times_out, modelled::channel_times_out, 2);
    same(real::one_is_woken, modelled::one_is_woken, 2);
    same(real::all_are_woken, modelled::all_are_woken, 1);
    same(real::condition_times_out, modelled::condition_times_out, 2);
}

#[test]
fn a_lock_and_a_thread_survive_a_panic_like_the_real_ones() {
    real::panics();
    holds(2, || {
        threads_may_panic();
        modelled::panics();
    });
}

#[test]
fn an_rwlock_is_poisoned_by_a_writer_that_panics() {
    holds(0, || {
        threads_may_panic();
        let lock = Arc::new(interleave::sync::RwLock::new(1));
        let theirs = Arc::clone(&lock);
        let panics = interleave::thread::spawn(move || {
            let _writes = theirs.write().unwrap();
            panic!("on purpose");
        });
        assert!(!lock.is_poisoned());
        panics.join().unwrap_err();
        assert!(lock.is_poisoned() && lock.read().is_err());
        lock.clear_poison();
        assert!(!lock.is_poisoned() && *lock.read().unwrap() == 1);
    });
}

#[test]
fn a_wait_with_an_expired_timeout_still_unlocks() {
    let schedule = fails(|| {
        let shared = Arc::new((Mutex::new(0), Condvar::new()));
        let theirs = Arc::clone(&shared);
        let other = thread::spawn(move || *theirs.0.lock() += 1);
        let mut number = shared.0.lock();
        let before = *number;
        shared.1.wait_for(&mut number, Duration::ZERO);
        assert!(*number == before, "the other thread had the lock");
        drop(number);
        other.join().unwrap();
    });
    assert_eq!(schedule.message(), "the other thread had the lock");
}

/// A real channel would hand the message to a waiting receiver. The model says that it cannot.
#[test]
fn sending_with_a_capacity_of_zero_panics() {
    let schedule = fails(|| {
        let (sender, _receiver) = interleave::models::channels::bounded(0);
        let _ = sender.try_send(1);
    });
    assert!(schedule.message().contains("capacity of zero"), "{schedule}");
}
