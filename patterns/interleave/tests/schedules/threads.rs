//! Threads, locks and time behave like the real ones.

use core::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::sync::{Arc, Condvar, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use interleave::{fails, holds, threads_may_panic, until_others_wait};

const SECOND: Duration = Duration::from_secs(1);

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
    struct Joins(Option<thread::JoinHandle<()>>);
    impl Drop for Joins {
        fn drop(&mut self) {
            self.0.take().unwrap().join().unwrap();
        }
    }
    let schedules = holds(2, || {
        threads_may_panic();
        let locks = Arc::new([Mutex::new(0), Mutex::new(0)]);
        let theirs = Arc::clone(&locks);
        let panics = thread::spawn(move || {
            let healthy = Arc::clone(&theirs);
            let _joins = Joins(Some(thread::spawn(move || {
                let mut number = healthy[0].lock().unwrap();
                thread::yield_now();
                *number += 1;
                assert!(!thread::panicking());
            })));
            let _guard = theirs[1].lock().unwrap();
            panic!("on purpose");
        });
        assert!(panics.join().is_err());
        assert_eq!(locks.each_ref().map(Mutex::is_poisoned), [false, true]);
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
        let (lock, condition) = (Mutex::new(()), Condvar::new());
        assert!(condition.wait_timeout(lock.lock().unwrap(), SECOND).unwrap().1.timed_out());
        assert_eq!(start.elapsed(), SECOND * 4);
    });
}

#[test]
fn a_wait_with_a_timeout_ends_when_it_is_notified() {
    let wakes = |in_time: fn(Arc<(Mutex<bool>, Condvar)>) -> bool| {
        move || {
            let shared = Arc::new((Mutex::new(false), Condvar::new()));
            let theirs = Arc::clone(&shared);
            let other = thread::spawn(move || in_time(theirs));
            *shared.0.lock().unwrap() = true;
            shared.1.notify_one();
            other.thread().unpark();
            assert!(other.join().unwrap(), "too late");
        }
    };
    let condition = wakes(|shared| {
        let is_set = shared.0.lock().unwrap();
        !shared.1.wait_timeout_while(is_set, SECOND, |is_set| !*is_set).unwrap().1.timed_out()
    });
    let parked = wakes(|shared| {
        let start = Instant::now();
        while !*shared.0.lock().unwrap() {
            thread::park_timeout(SECOND);
        }
        start.elapsed() < SECOND
    });
    holds(0, condition);
    holds(0, parked);
    // The notifier can also be preempted for longer than the timeout.
    assert_eq!(fails(condition).message(), "too late");
    assert_eq!(fails(parked).message(), "too late");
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

/// Dropping an `Arc` is not a switch point, so this needs the one after the unlock.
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
        assert!(Arc::strong_count(&shared) == 2, "the other has gone");
        other.join().unwrap();
    });
    assert_eq!((schedule.message(), schedule.preemptions()), ("the other has gone", 1));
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
    assert_eq!((schedule.preemptions(), schedule.index()), (0, 1));
}

/// The clock used to jump to the sleeper's deadline before the other thread had noticed its wakeup.
#[test]
fn no_time_passes_while_a_woken_thread_has_not_run() {
    holds(0, || {
        let sleeper = thread::spawn(|| thread::sleep(SECOND));
        let shared = Arc::new((Mutex::new(false), Condvar::new()));
        let theirs = Arc::clone(&shared);
        let notified = thread::spawn(move || {
            let is_set = theirs.0.lock().unwrap();
            drop(theirs.1.wait_timeout_while(is_set, SECOND * 60, |is_set| !*is_set));
            Instant::now()
        });
        let (sender, receiver) = channel();
        let receiving = thread::spawn(move || {
            receiver.recv_timeout(SECOND * 60).unwrap();
            Instant::now()
        });
        let start = Instant::now();
        until_others_wait();
        *shared.0.lock().unwrap() = true;
        shared.1.notify_one();
        sender.send(()).unwrap();
        assert_eq!(notified.join().unwrap(), start);
        assert_eq!(receiving.join().unwrap(), start);
        sleeper.join().unwrap();
    });
}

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
        assert!(parking_lot::Condvar::new().wait_for(&mut mutex.lock(), SECOND).timed_out());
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
        assert!(lock.try_read().is_some() && lock.try_write().is_none());
        drop(reader);
        let _writer = lock.write();
        assert!(lock.try_read().is_none());
    });
}
