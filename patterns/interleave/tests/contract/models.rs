//! The models, held against what they stand for: the same steps, compiled with each.

use std::sync::Arc;
use std::time::Duration;

use interleave::models::sync::{Condvar, Mutex};
use interleave::{fails, holds, threads_may_panic};
use shuttle::thread;

/// Long for a model, whose time never passes by itself, and short for a test.
const SOON: Duration = Duration::from_millis(1);

mod real {
    use crossbeam_channel as channels;
    use parking_lot as locks;
    use std::thread::{spawn, yield_now};

    fn advance(_: std::time::Duration) {} // time passes by itself

    include!("steps.rs");
}

mod modelled {
    use interleave::models::clock::advance;
    use interleave::models::{channels, sync as locks};
    use interleave::thread::{spawn, yield_now};

    include!("steps.rs");
}

#[test]
fn whatever_is_called_a_channel_answers_as_the_real_one() {
    for seed in 0..500 {
        let expected = real::calls(seed);
        holds(0, move || assert_eq!(modelled::calls(seed), expected, "seed {seed}"));
    }
}

#[test]
fn who_waits_is_woken_by_the_same() {
    let same = |really: fn(), modelled: fn(), preemptions| {
        really();
        let schedules = holds(preemptions, modelled);
        assert!(schedules > 10, "{schedules} are too few to have met each other");
    };
    same(real::values, modelled::values, 2);
    same(real::last_ends, modelled::last_ends, 2);
    same(real::channel_times_out, modelled::channel_times_out, 2);
    same(real::one_is_woken, modelled::one_is_woken, 2);
    same(real::all_are_woken, modelled::all_are_woken, 1);
    same(real::condition_times_out, modelled::condition_times_out, 2);
}

#[test]
fn a_lock_and_a_thread_survive_a_panic_as_the_real_ones() {
    real::panics();
    holds(2, || {
        threads_may_panic();
        modelled::panics();
    });
}

#[test]
fn a_lock_for_many_readers_says_whether_it_is_poisoned() {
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
fn a_wait_whose_time_is_up_lets_others_in() {
    let schedule = fails(|| {
        let shared = Arc::new((Mutex::new(0), Condvar::new()));
        let theirs = Arc::clone(&shared);
        let other = thread::spawn(move || *theirs.0.lock() += 1);
        let mut number = shared.0.lock();
        let before = *number;
        shared.1.wait_for(&mut number, Duration::ZERO);
        assert!(*number == before, "somebody was here");
        drop(number);
        other.join().unwrap();
    });
    assert_eq!(schedule.message(), "somebody was here");
}

/// A real one hands over to whoever waits; the model says that it cannot.
#[test]
fn a_channel_without_room_refuses_what_is_sent() {
    let schedule = fails(|| {
        let (sender, _receiver) = interleave::models::channels::bounded(0);
        let _ = sender.try_send(1);
    });
    assert!(schedule.message().contains("capacity of zero"), "{schedule}");
}
