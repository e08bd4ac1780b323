//! Checks the memory orderings of the sharded lock in `fast.rs` with the loom model checker.
//!
//! The `extern crate` lines make that file use loom's atomics, threads and locks. The protected
//! value is a loom `Cell`, which panics if two threads access it without a happens-before
//! relationship and at least one of them writes.

extern crate loom_tests as parking_lot;
extern crate loom_tests as std;

/// Replaces the thread-local in `fast.rs`, whose static counter loom cannot reset between runs.
/// All threads then use the same shard, which is the case with the most interference.
macro_rules! thread_local {
    ($($replaced:tt)*) => {
        std::thread_local! {
            static SHARD: usize = const { 0 };
        }
    };
}

#[expect(unreachable_pub, reason = "the variant's public items are private here")]
#[path = "../../../patterns/rw-lock/src/fast.rs"]
mod fast;

// This is the real atomic, because the number of runs is not part of the model.
use core::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use fast::RwLock;
use loom::cell::Cell;
use loom::sync::Arc;
use loom::thread::{self, JoinHandle};

type Lock = Arc<RwLock<Cell<usize>>>;

/// Runs `scenario` under every schedule with at most the given number of preemptions.
fn explore(preemptions: usize, scenario: fn(Lock)) {
    // The counter is leaked because loom needs a `'static` closure.
    let runs: &AtomicUsize = Box::leak(Box::default());

    let mut model = loom::model::Builder::new();
    model.preemption_bound = Some(preemptions);
    model.check(move || {
        runs.fetch_add(1, Relaxed);
        scenario(Arc::new(RwLock::new(Cell::new(0))));
    });

    let runs = runs.load(Relaxed);
    assert!(runs > 100, "only {runs} schedules were explored");
}

fn spawn<R: 'static>(lock: &Lock, call: fn(&Lock) -> R) -> JoinHandle<R> {
    let lock = Arc::clone(lock);
    thread::spawn(move || call(&lock))
}

fn read(lock: &Lock) -> usize {
    lock.read(Cell::get)
}

fn increment(lock: &Lock) {
    lock.write(|value| value.set(value.get() + 1));
}

#[test]
fn a_reader_and_a_writer_exclude_each_other() {
    explore(4, |lock| {
        let reader = spawn(&lock, |lock| {
            let first = read(lock);
            let second = read(lock);
            assert!(first <= second);
        });
        increment(&lock);

        reader.join().unwrap();
        assert_eq!(read(&lock), 1);
    });
}

#[test]
fn two_writers_and_a_reader_exclude_each_other() {
    explore(2, |lock| {
        let reader = spawn(&lock, read);
        let writer = spawn(&lock, increment);
        increment(&lock);

        writer.join().unwrap();
        assert!(reader.join().unwrap() <= 2);
        assert_eq!(read(&lock), 2);
    });
}

#[test]
fn a_writer_excludes_two_readers_that_share_a_shard() {
    explore(2, |lock| {
        let readers = [spawn(&lock, read), spawn(&lock, read)];
        increment(&lock);

        for reader in readers {
            assert!(reader.join().unwrap() <= 1);
        }
    });
}
