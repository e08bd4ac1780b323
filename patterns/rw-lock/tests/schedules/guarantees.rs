//! Tests of the lock's mutual exclusion, and of the order in which it serves its waiters.
//!
//! `holds(2, scenario)` runs a scenario under every schedule with up to two preemptions, and fails
//! if one panics or deadlocks. It returns the number of schedules, which each test checks to be
//! sure that it explored something.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.

use std::sync::{Arc, Barrier};
use std::thread::{self, JoinHandle};

use interleave::sequential::panic_while_holding;
use interleave::{assert_explored, calm, holds, steps, until_others_wait};

use super::variant::RwLock;

/// Each writer appends one letter, so the value records the order of the writes.
type Lock = Arc<RwLock<String>>;

fn spawn_writer(lock: &Lock, letter: char) -> JoinHandle<()> {
    let lock = Arc::clone(lock);
    thread::spawn(move || lock.write().push(letter))
}

fn spawn_reader(lock: &Lock) -> JoinHandle<String> {
    let lock = Arc::clone(lock);
    thread::spawn(move || lock.read().clone())
}

/// Starts a thread and lets it run until it is waiting for the lock.
///
/// `calm` turns off preemptions for this set-up, so threads join the queue in a known order.
fn enqueue<T>(spawn: impl FnOnce() -> JoinHandle<T>) -> JoinHandle<T> {
    calm(|| {
        let thread = spawn();
        until_others_wait();
        thread
    })
}

#[test]
fn a_write_overlaps_neither_a_read_nor_another_write() {
    let schedules = holds(2, || {
        let lock = Arc::new(RwLock::new(String::new()));
        let writer = spawn_writer(&lock, 'a');

        let letters = lock.read();
        let before = letters.clone();
        thread::yield_now();
        assert_eq!(*letters, before, "a write happened during a read");
        drop(letters);

        let mut letters = lock.write();
        let before = letters.clone();
        thread::yield_now();
        *letters = before + "b";
        drop(letters);

        writer.join().unwrap();
        assert_eq!(lock.read().len(), 2, "a write was lost");
    });
    assert_explored(schedules, 21..);
}

/// The writer is started during a read. If the last reader did not wake it, the test would
/// deadlock.
#[test]
fn a_writer_starts_once_the_last_reader_is_done() {
    let schedules = holds(2, || {
        let lock = Arc::new(RwLock::new(String::new()));
        let guard = calm(|| lock.read());
        let reader = spawn_reader(&lock);
        let writer = spawn_writer(&lock, 'a');
        drop(guard);

        writer.join().unwrap();
        reader.join().unwrap();
    });
    assert_explored(schedules, 21..);
}

#[test]
fn all_readers_that_waited_for_a_write_then_read_together() {
    let schedules = holds(2, || {
        let lock = Arc::new(RwLock::new(String::new()));
        let both_reading = Arc::new(Barrier::new(2));
        let spawn = || {
            let lock = Arc::clone(&lock);
            let both_reading = Arc::clone(&both_reading);
            thread::spawn(move || {
                let _guard = lock.read();
                both_reading.wait();
            })
        };

        let guard = lock.write();
        let readers = [enqueue(spawn), enqueue(spawn)];
        drop(guard);

        for reader in readers {
            reader.join().unwrap();
        }
    });
    assert_explored(schedules, 21..);
}

#[test]
fn a_waiting_reader_runs_after_an_earlier_writer_and_before_a_later_one() {
    let schedules = holds(2, || {
        let lock = Arc::new(RwLock::new(String::new()));

        // The main thread holds the lock while the three others join the queue.
        let guard = lock.read();
        let earlier = enqueue(|| spawn_writer(&lock, 'a'));
        let reader = enqueue(|| spawn_reader(&lock));
        let later = enqueue(|| spawn_writer(&lock, 'b'));
        drop(guard);

        assert_eq!(reader.join().unwrap(), "a");
        earlier.join().unwrap();
        later.join().unwrap();
    });
    assert_explored(schedules, 21..);
}

#[test]
fn writers_run_in_order_of_arrival() {
    let schedules = holds(2, || {
        let lock = Arc::new(RwLock::new(String::new()));
        let guard = lock.read();
        let first = enqueue(|| spawn_writer(&lock, 'a'));
        let second = enqueue(|| spawn_writer(&lock, 'b'));
        drop(guard);

        assert_eq!(*lock.write(), "ab");
        first.join().unwrap();
        second.join().unwrap();
    });
    assert_explored(schedules, 21..);
}

#[test]
fn the_waiters_keep_their_order_after_a_writer_panics() {
    let schedules = holds(2, || {
        let lock = Arc::new(RwLock::new(String::new()));
        let guard = lock.write();
        let reader = enqueue(|| spawn_reader(&lock));
        let first = enqueue(|| spawn_writer(&lock, 'a'));
        let second = enqueue(|| spawn_writer(&lock, 'b'));

        panic_while_holding(guard);

        assert_eq!(reader.join().unwrap(), "");
        first.join().unwrap();
        second.join().unwrap();
        assert_eq!(calm(|| lock.read().clone()), "ab");
    });
    assert_explored(schedules, 21..);
}

#[test]
fn try_read_does_not_overtake_a_waiting_writer() {
    holds(2, || {
        let lock = Arc::new(RwLock::new(String::new()));
        let guard = lock.read();
        let writer = enqueue(|| spawn_writer(&lock, 'a'));
        assert!(lock.try_read().is_none());

        // The writer may not have woken up yet, but it is still first.
        drop(guard);
        assert!(lock.try_read().is_none_or(|letters| *letters == "a"));
        writer.join().unwrap();
    });
}

/// A writer that is woken needlessly makes steps too: it locks the mutex and waits again.
#[test]
fn a_write_wakes_one_writer_however_many_wait() {
    for writers in [1, 10, 100] {
        let scenario = move || {
            let lock = Arc::new(RwLock::new(String::new()));
            let guard = lock.write();
            for _ in 0..writers {
                let lock = Arc::clone(&lock);
                thread::spawn(move || {
                    let _guard = lock.write();
                    thread::yield_now();
                });
            }
            until_others_wait();

            let before = steps();
            drop(guard);
            drop(lock.write());
            let per_write = (steps() - before) / (writers + 1);
            assert!(per_write <= 15, "{per_write} steps per write with {writers} writers");
        };
        holds(0, move || calm(scenario));
    }
}

/// A variant whose value belongs to another thread has to wait for that thread.
#[test]
fn dropping_the_lock_drops_the_value() {
    holds(2, || {
        let value = Arc::new(());
        drop(RwLock::new(Arc::clone(&value)));
        assert_eq!(Arc::strong_count(&value), 1);
    });
}
