//! The checker's threads, locks and clock behave like the real ones.
//!
//! `main.rs` makes `std`, `core` and `parking_lot` the simulated versions.
//!
//! `holds(bound, scenario)` checks that the scenario passes under every schedule with up to `bound`
//! preemptions, and returns the number of schedules. `fails(scenario)` returns the failing schedule
//! with the fewest preemptions. A test with `fails` asserts something that real threads do not
//! guarantee, to show that the checker finds the counterexample.

use core::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::sync::{Arc, Condvar, Mutex, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use interleave::{fails, holds, threads_may_panic, until_others_wait};

const SECOND: Duration = Duration::from_secs(1);

/// A flag that threads can wait for.
struct Flag {
    is_set: Mutex<bool>,
    changed: Condvar,
}

impl Flag {
    fn shared() -> Arc<Self> {
        Arc::new(Self { is_set: Mutex::new(false), changed: Condvar::new() })
    }
}

#[test]
fn a_panic_ends_only_its_thread_if_that_is_allowed() {
    let panics = || thread::spawn(|| panic!("on purpose")).join().is_err();
    assert_eq!(fails(move || assert!(panics())).message(), "on purpose");

    holds(2, move || {
        threads_may_panic();
        assert!(panics());
    });
}

#[test]
#[should_panic(expected = "put this code in `interleave::holds`")]
fn a_lock_outside_a_scenario_says_what_to_do() {
    drop(Mutex::new(()).lock());
}

/// One thread joins another while it is unwinding. The other must not appear to be panicking.
#[test]
fn a_mutex_is_poisoned_only_by_the_thread_that_holds_it() {
    struct Locks {
        healthy: Mutex<u32>,
        poisoned: Mutex<u32>,
    }

    struct JoinOnDrop(Option<thread::JoinHandle<()>>);
    impl Drop for JoinOnDrop {
        fn drop(&mut self) {
            self.0.take().unwrap().join().unwrap();
        }
    }

    let schedules = holds(2, || {
        threads_may_panic();
        let locks = Arc::new(Locks { healthy: Mutex::new(0), poisoned: Mutex::new(0) });
        let theirs = Arc::clone(&locks);
        let panicking = thread::spawn(move || {
            let shared = Arc::clone(&theirs);
            let bystander = thread::spawn(move || {
                let mut number = shared.healthy.lock().unwrap();
                thread::yield_now();
                *number += 1;
                assert!(!thread::panicking());
            });
            let _join_on_drop = JoinOnDrop(Some(bystander));
            let _guard = theirs.poisoned.lock().unwrap();
            panic!("on purpose");
        });

        assert!(panicking.join().is_err());
        assert!(!locks.healthy.is_poisoned());
        assert!(locks.poisoned.is_poisoned());
    });

    assert!(schedules > 3);
}

#[test]
fn time_passes_when_all_threads_wait() {
    holds(0, || {
        let start = Instant::now();
        thread::sleep(SECOND);
        assert_eq!(start.elapsed(), SECOND);

        thread::park_timeout(SECOND);
        assert_eq!(start.elapsed(), SECOND * 2);

        let (sender, receiver) = channel::<()>();
        assert_eq!(receiver.recv_timeout(SECOND), Err(RecvTimeoutError::Timeout));
        assert_eq!(start.elapsed(), SECOND * 3);
        drop(sender);
        assert_eq!(receiver.recv_timeout(SECOND), Err(RecvTimeoutError::Disconnected));

        let lock = Mutex::new(());
        let condvar = Condvar::new();
        let (guard, result) = condvar.wait_timeout(lock.lock().unwrap(), SECOND).unwrap();
        drop(guard);
        assert!(result.timed_out());
        assert_eq!(start.elapsed(), SECOND * 4);
    });
}

#[test]
fn a_wait_with_a_timeout_ends_when_it_is_notified() {
    /// Wakes a thread in `wait`, which returns whether it was woken before its timeout.
    fn notify(wait: fn(&Flag) -> bool) {
        let flag = Flag::shared();
        let theirs = Arc::clone(&flag);
        let waiter = thread::spawn(move || wait(&theirs));

        *flag.is_set.lock().unwrap() = true;
        flag.changed.notify_one();
        waiter.thread().unpark();

        let is_in_time = waiter.join().unwrap();
        assert!(is_in_time, "too late");
    }

    fn wait_on_condvar(flag: &Flag) -> bool {
        let is_set = flag.is_set.lock().unwrap();
        let (_guard, result) =
            flag.changed.wait_timeout_while(is_set, SECOND, |is_set| !*is_set).unwrap();
        !result.timed_out()
    }

    fn wait_by_parking(flag: &Flag) -> bool {
        let start = Instant::now();
        while !*flag.is_set.lock().unwrap() {
            thread::park_timeout(SECOND);
        }
        start.elapsed() < SECOND
    }

    holds(0, || notify(wait_on_condvar));
    holds(0, || notify(wait_by_parking));

    // The notifier can also be preempted for longer than the timeout.
    assert_eq!(fails(|| notify(wait_on_condvar)).message(), "too late");
    assert_eq!(fails(|| notify(wait_by_parking)).message(), "too late");
}

#[test]
fn a_thread_that_waits_for_work_at_the_end_is_no_deadlock() {
    let schedules = holds(2, || {
        thread::spawn(|| {
            loop {
                thread::park();
            }
        });
        let (sender, receiver) = channel::<()>();
        thread::spawn(move || receiver.recv());
        std::mem::forget(sender);
    });

    assert!(schedules > 1);
}

#[test]
fn a_thread_that_waits_for_a_lock_at_the_end_is_a_deadlock() {
    let schedule = fails(|| {
        let lock = Arc::new(Mutex::new(()));
        std::mem::forget(lock.lock());
        thread::spawn(move || drop(lock.lock()));
    });

    assert!(schedule.message().starts_with("deadlock"), "{schedule}");
}

#[test]
fn the_atomics_of_core_are_explored() {
    let schedule = fails(|| {
        let number = Arc::new(AtomicU32::new(0));
        let theirs = Arc::clone(&number);
        let other = thread::spawn(move || theirs.store(theirs.load(SeqCst) + 1, SeqCst));
        number.store(number.load(SeqCst) + 1, SeqCst);
        other.join().unwrap();
        assert_eq!(number.load(SeqCst), 2);
    });

    assert_eq!(schedule.preemptions(), 1);
}

/// The other thread drops its `Arc` only if it sees the flag. To run before the assertion, it needs
/// a switch point after the main thread's unlock, because reading the count of an `Arc` is not one.
#[test]
fn a_thread_can_be_preempted_after_an_unlock() {
    let schedule = fails(|| {
        let shared = Arc::new(Mutex::new(false));
        let theirs = Arc::clone(&shared);
        let other = thread::spawn(move || {
            let is_set = *theirs.lock().unwrap();
            (!is_set).then_some(theirs)
        });
        *shared.lock().unwrap() = true;
        assert!(Arc::strong_count(&shared) == 2, "the other thread has ended");
        other.join().unwrap();
    });

    assert_eq!(schedule.message(), "the other thread has ended");
    assert_eq!(schedule.preemptions(), 1);
}

/// This needs a switch point before the unlock, which the search adds once it sees a `try_lock`.
#[test]
fn try_lock_may_find_the_mutex_locked() {
    let schedule = fails(|| {
        let lock = Arc::new(Mutex::new(()));
        let theirs = Arc::clone(&lock);
        let other = thread::spawn(move || drop(theirs.lock().unwrap()));
        assert!(lock.try_lock().is_ok(), "it is locked");
        other.join().unwrap();
    });

    assert_eq!(schedule.message(), "it is locked");
}

/// `until_others_wait` lets the other thread run until it parks between its two steps.
#[test]
fn until_others_wait_is_not_a_preemption() {
    let schedule = fails(|| {
        let steps = Arc::new(AtomicU32::new(0));
        let may_continue = Arc::new(AtomicBool::new(false));
        let theirs = Arc::clone(&steps);
        let is_allowed = Arc::clone(&may_continue);
        let other = thread::spawn(move || {
            theirs.store(1, SeqCst);
            while !is_allowed.load(SeqCst) {
                thread::park();
            }
            theirs.store(2, SeqCst);
        });
        until_others_wait();
        assert!(steps.load(SeqCst) != 1, "the other waits");
        may_continue.store(true, SeqCst);
        other.thread().unpark();
        other.join().unwrap();
    });

    assert_eq!(schedule.preemptions(), 0);
    assert_eq!(schedule.index(), 1, "the very first schedule should fail");
}

/// Two threads are woken while a third sleeps. The clock must not jump to the sleeper's deadline
/// before the two have run.
#[test]
fn no_time_passes_while_a_woken_thread_has_not_run() {
    holds(0, || {
        let sleeper = thread::spawn(|| thread::sleep(SECOND));
        let shared = Flag::shared();
        let theirs = Arc::clone(&shared);
        let notified = thread::spawn(move || {
            let is_set = theirs.is_set.lock().unwrap();
            drop(theirs.changed.wait_timeout_while(is_set, SECOND * 60, |is_set| !*is_set));
            Instant::now()
        });

        let (sender, receiver) = channel();
        let receiving = thread::spawn(move || {
            receiver.recv_timeout(SECOND * 60).unwrap();
            Instant::now()
        });

        let start = Instant::now();
        until_others_wait();
        *shared.is_set.lock().unwrap() = true;
        shared.changed.notify_one();
        sender.send(()).unwrap();

        assert_eq!(notified.join().unwrap(), start);
        assert_eq!(receiving.join().unwrap(), start);
        sleeper.join().unwrap();
    });
}

/// The clock advances only when all threads are blocked, so this ends only if all three count as
/// such.
#[test]
fn threads_that_poll_channels_do_not_keep_each_other_awake() {
    holds(0, || {
        let waiters = [1, 2, 3].map(|seconds| {
            thread::spawn(move || {
                let (_sender, receiver) = channel::<()>();
                receiver.recv_timeout(SECOND * seconds)
            })
        });
        for waiter in waiters {
            assert_eq!(waiter.join().unwrap(), Err(RecvTimeoutError::Timeout));
        }
    });
}

/// The checker advances the clock for a thread that spins. One that parks repeatedly must not be
/// taken for such a thread, or the clock would jump to the sleeper's deadline.
#[test]
fn parking_does_not_count_as_spinning() {
    holds(0, || {
        let start = Instant::now();
        thread::spawn(|| thread::sleep(SECOND));
        for _ in 0..10 {
            let main = thread::current();
            until_others_wait();
            thread::spawn(move || main.unpark());
            thread::park();
        }
        assert_eq!(start.elapsed(), Duration::ZERO);
    });
}

#[test]
fn a_timeout_of_parking_lot_expires_by_itself_unless_the_clock_is_paused() {
    let wait = || {
        let start = Instant::now();
        let mutex = parking_lot::Mutex::new(());
        let condvar = parking_lot::Condvar::new();
        let result = condvar.wait_for(&mut mutex.lock(), SECOND);
        assert!(result.timed_out());
        assert_eq!(start.elapsed(), SECOND);
    };

    holds(2, wait);

    let schedule = fails(move || {
        interleave::models::clock::pause();
        wait();
    });

    assert_eq!(schedule.message(), "deadlock: main blocked forever");
}

#[test]
fn try_read_fails_only_while_a_thread_writes() {
    holds(0, || {
        let lock = parking_lot::RwLock::new(1);
        let reader = lock.read();
        assert!(lock.try_read().is_some());
        assert!(lock.try_write().is_none());
        drop(reader);

        let _writer = lock.write();
        assert!(lock.try_read().is_none());
    });
}

/// A waiter whose timeout has expired cannot be notified anymore, so the flag can be set while it
/// waits to lock the mutex again.
#[test]
fn a_wait_of_parking_lot_may_time_out_although_the_condition_is_true() {
    struct Shared {
        is_set: parking_lot::Mutex<bool>,
        changed: parking_lot::Condvar,
    }

    let schedule = fails(|| {
        let is_set = parking_lot::Mutex::new(false);
        let shared = Arc::new(Shared { is_set, changed: parking_lot::Condvar::new() });
        let theirs = Arc::clone(&shared);
        let mut is_set = shared.is_set.lock();
        thread::spawn(move || {
            let mut is_set = theirs.is_set.lock();
            *is_set = true;
            theirs.changed.notify_one();
        });

        if shared.changed.wait_for(&mut is_set, SECOND).timed_out() {
            assert!(!*is_set, "the flag is set");
        }
    });

    assert_eq!(schedule.message(), "the flag is set");
}

/// This needs a switch point at the thread's end, which the search adds once it sees `is_finished`.
#[test]
fn a_thread_may_be_unfinished_after_its_last_operation() {
    fn check(wait: fn()) {
        let is_done = Arc::new(AtomicBool::new(false));
        let theirs = Arc::clone(&is_done);
        let other = thread::spawn(move || theirs.store(true, SeqCst));
        wait();
        if is_done.load(SeqCst) {
            assert!(other.is_finished(), "it is still running");
        }
    }

    let schedule = fails(|| check(|| ()));
    assert_eq!(schedule.message(), "it is still running");
    assert!(schedule.id().starts_with("e-"), "a replay needs the switch point: {schedule}");

    holds(0, || check(until_others_wait));
    holds(0, || check(|| thread::sleep(SECOND)));
}

#[test]
fn a_once_lock_may_be_empty_after_the_last_operation_of_its_initializer() {
    let schedule = fails(|| {
        let is_done = AtomicBool::new(false);
        let cell = OnceLock::new();
        thread::scope(|scope| {
            scope.spawn(|| cell.get_or_init(|| is_done.store(true, SeqCst)));
            if is_done.load(SeqCst) {
                assert!(cell.get().is_some(), "it is still empty");
            }
        });
    });

    assert_eq!(schedule.message(), "it is still empty");
}

/// Two kinds of waiter share the condition variable, and the one with a timeout keeps waiting.
#[test]
fn notify_one_can_wake_a_waiter_with_a_timeout_instead_of_one_without() {
    let schedule = fails(|| {
        let flag = Flag::shared();
        let theirs = Arc::clone(&flag);
        thread::spawn(move || {
            let guard = theirs.is_set.lock().unwrap();
            drop(theirs.changed.wait_timeout(guard, SECOND));
        });
        let theirs = Arc::clone(&flag);
        let waiter = thread::spawn(move || {
            drop(theirs.changed.wait_while(theirs.is_set.lock().unwrap(), |is_set| !*is_set));
        });
        until_others_wait();

        *flag.is_set.lock().unwrap() = true;
        flag.changed.notify_one();
        waiter.join().unwrap();
    });

    assert!(schedule.message().starts_with("deadlock"), "{schedule}");
}

#[test]
fn the_destructor_of_a_thread_local_can_use_one_that_has_none() {
    struct Anchor;
    impl Drop for Anchor {
        fn drop(&mut self) {
            COUNT.set(0);
        }
    }
    interleave::thread_local! {
        static COUNT: std::cell::Cell<u32> = const { std::cell::Cell::new(0) };
        static ANCHOR: Anchor = const { Anchor };
    }

    holds(0, || {
        let body = || {
            COUNT.set(1);
            ANCHOR.with(|_| ());
        };
        thread::spawn(body).join().unwrap();
    });
}

#[test]
fn an_instant_that_overflows_panics_as_in_std() {
    let schedule = fails(|| _ = Instant::now() + Duration::MAX);
    assert_eq!(schedule.message(), "overflow when adding duration to instant");
}
