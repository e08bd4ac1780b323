//! Stress tests of the readers-writer lock on real threads.
//!
//! Threads read, increment and panic at random. Reads and increments take two steps, so a write
//! that overlaps one shows up as a changed value or a lost increment.
//!
//! Each test repeats short rounds for 0.1 seconds. Set `STRESS_SECONDS` for a longer run.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Barrier;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};
use std::{env, hint, thread};

use super::variant::RwLock;
use crate::with_timeout;

const OPERATIONS_PER_THREAD: usize = 30;

#[test]
fn random_operations_never_overlap_a_write_or_lose_one() {
    let end = deadline();

    // Short rounds, because a lost wakeup only shows once the other threads have stopped.
    while Instant::now() < end {
        with_timeout(|| {
            // The value is atomic so that the compiler cannot merge two loads into one.
            let lock = RwLock::new(AtomicU64::new(0));
            let writes = AtomicU64::new(0);
            thread::scope(|scope| {
                for _ in 0..fastrand::usize(2..=6) {
                    scope.spawn(|| run_operations(&lock, &writes));
                }
            });
            assert_eq!(lock.read().load(Relaxed), writes.into_inner());
        });
    }
}

/// In a wrong lock, each reader leaves the wakeup to the other. If the lock finds the last reader by
/// the count of an `Arc`, the schedule tests miss that, because they never switch threads there.
#[test]
fn a_writer_is_woken_when_two_readers_leave_at_the_same_moment() {
    let end = deadline();
    while Instant::now() < end {
        with_timeout(|| {
            let lock = RwLock::new(());
            let holding = Barrier::new(3);
            let leaving = AtomicU64::new(0);
            let read = || {
                let _guard = lock.read();
                holding.wait();
                // This succeeds until the writer is waiting.
                while lock.try_read().is_some() {
                    thread::yield_now();
                }
                // Spin, so that both leave at once. A barrier would wake one after the other.
                leaving.fetch_add(1, Relaxed);
                while leaving.load(Relaxed) < 2 {
                    hint::spin_loop();
                }
            };
            thread::scope(|scope| {
                scope.spawn(read);
                scope.spawn(read);
                holding.wait();
                drop(lock.write());
            });
        });
    }
}

fn deadline() -> Instant {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    Instant::now() + Duration::from_secs_f64(seconds)
}

fn run_operations(lock: &RwLock<AtomicU64>, writes: &AtomicU64) {
    for _ in 0..OPERATIONS_PER_THREAD {
        match fastrand::u8(0..8) {
            0 => panic_while_holding(lock.read()),
            1 => panic_while_holding(lock.write()),
            2 | 3 => {
                let value = lock.write();
                let before = value.load(Relaxed);
                maybe_yield();
                value.store(before + 1, Relaxed);
                writes.fetch_add(1, Relaxed);
            }
            4 => {
                if let Some(value) = lock.try_read() {
                    read_twice(&value);
                }
            }
            _ => read_twice(&lock.read()),
        }
    }
}

fn read_twice(value: &AtomicU64) {
    let before = value.load(Relaxed);
    maybe_yield();
    assert_eq!(value.load(Relaxed), before, "a write overlapped a read");
}

/// Panics with `resume_unwind`, which does not print a message.
fn panic_while_holding<G>(guard: G) {
    let _ = catch_unwind(AssertUnwindSafe(|| {
        let _guard = guard;
        resume_unwind(Box::new(()));
    }));
}

fn maybe_yield() {
    if fastrand::u8(0..4) == 0 {
        thread::yield_now();
    }
}
