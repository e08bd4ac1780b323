//! Tests of the lock's mutual exclusion, and of the order in which it serves its waiters.
//!
//! `holds(2, scenario)` runs a scenario under every schedule with up to two preemptions, and fails
//! if one panics or deadlocks. It returns the number of schedules, which each test checks to be
//! sure that it explored something.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.

use std::sync::{Arc, Barrier};
use std::thread::{self, JoinHandle};

use interleave::{calm, holds, until_others_wait};

use super::variant::RwLock;

/// Each writer appends one letter, so the value records the order of the writes.
type Lock = Arc<RwLock<String>>;

fn spawn_writer(lock: &Lock, letter: char) -> JoinHandle<()> {
    let lock = Arc::clone(lock);
    thread::spawn(move || lock.write(|letters| letters.push(letter)))
}

fn spawn_reader(lock: &Lock) -> JoinHandle<String> {
    let lock = Arc::clone(lock);
    thread::spawn(move || lock.read(String::clone))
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

        lock.read(|letters| {
            let before = letters.clone();
            thread::yield_now();
            assert_eq!(*letters, before);
        });
        lock.write(|letters| {
            let before = letters.clone();
            thread::yield_now();
            *letters = before + "b";
        });

        writer.join().unwrap();
        assert_eq!(lock.read(String::len), 2);
    });
    assert!(schedules > 20);
}

/// The writer is started during a read. If the last reader did not wake it, the test would
/// deadlock.
#[test]
fn a_writer_starts_once_the_last_reader_is_done() {
    let schedules = holds(2, || {
        let lock = Arc::new(RwLock::new(String::new()));
        let reader = spawn_reader(&lock);
        let writer = lock.read(|_| spawn_writer(&lock, 'a'));

        writer.join().unwrap();
        reader.join().unwrap();
    });
    assert!(schedules > 20);
}

#[test]
fn all_readers_that_waited_for_a_write_then_read_together() {
    let schedules = holds(2, || {
        let lock = Arc::new(RwLock::new(String::new()));
        let both_reading = Arc::new(Barrier::new(2));
        let spawn = || {
            let lock = Arc::clone(&lock);
            let both_reading = Arc::clone(&both_reading);
            thread::spawn(move || _ = lock.read(|_| both_reading.wait()))
        };

        let readers = lock.write(|_| [enqueue(spawn), enqueue(spawn)]);
        for reader in readers {
            reader.join().unwrap();
        }
    });
    assert!(schedules > 20);
}

#[test]
fn a_waiting_reader_runs_after_an_earlier_writer_and_before_a_later_one() {
    let schedules = holds(2, || {
        let lock = Arc::new(RwLock::new(String::new()));

        // The main thread holds the lock while the three others join the queue.
        let (earlier, reader, later) = lock.read(|_| {
            let earlier = enqueue(|| spawn_writer(&lock, 'a'));
            let reader = enqueue(|| spawn_reader(&lock));
            let later = enqueue(|| spawn_writer(&lock, 'b'));
            (earlier, reader, later)
        });

        assert_eq!(reader.join().unwrap(), "a");
        earlier.join().unwrap();
        later.join().unwrap();
    });
    assert!(schedules > 20);
}

#[test]
fn writers_run_in_order_of_arrival() {
    let schedules = holds(2, || {
        let lock = Arc::new(RwLock::new(String::new()));
        let waiting = lock.read(|_| {
            let first = enqueue(|| spawn_writer(&lock, 'a'));
            let second = enqueue(|| spawn_writer(&lock, 'b'));
            [first, second]
        });

        lock.write(|letters| assert_eq!(letters, "ab"));
        for writer in waiting {
            writer.join().unwrap();
        }
    });
    assert!(schedules > 20);
}

#[test]
fn a_writer_that_writes_again_at_once_does_not_overtake_the_waiters() {
    let schedules = holds(2, || {
        let lock = Arc::new(RwLock::new(String::new()));
        let (reader, writer) = lock.write(|_| {
            let reader = enqueue(|| spawn_reader(&lock));
            let writer = enqueue(|| spawn_writer(&lock, 'a'));
            (reader, writer)
        });
        lock.write(|letters| {
            assert_eq!(letters, "a", "the waiting writer was overtaken");
            letters.push('b');
        });

        assert_eq!(reader.join().unwrap(), "", "the waiting reader was overtaken");
        writer.join().unwrap();
    });
    assert!(schedules > 20);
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
