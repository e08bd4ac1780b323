//! Random operations on real threads. `STRESS_SECONDS=180` makes the run longer.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};
use std::{env, thread};

use super::variant::RwLock;
use crate::with_timeout;

#[test]
fn random_operations_never_overlap_a_write_or_lose_one() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);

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
            assert_eq!(lock.read(|value| value.load(Relaxed)), writes.into_inner());
        });
    }
}

fn run_operations(lock: &RwLock<AtomicU64>, writes: &AtomicU64) {
    for _ in 0..30 {
        match fastrand::u8(0..8) {
            0 => panic_inside(|| lock.read(|_| resume_unwind(Box::new(())))),
            1 => panic_inside(|| lock.write(|_| resume_unwind(Box::new(())))),
            2 | 3 => {
                lock.write(|value| {
                    let before = value.load(Relaxed);
                    maybe_yield();
                    value.store(before + 1, Relaxed);
                });
                writes.fetch_add(1, Relaxed);
            }
            _ => lock.read(|value| {
                let before = value.load(Relaxed);
                maybe_yield();
                assert_eq!(value.load(Relaxed), before, "a write overlapped a read");
            }),
        }
    }
}

/// Runs a call that panics with `resume_unwind`, which does not print a message.
fn panic_inside(call: impl FnOnce()) {
    assert!(catch_unwind(AssertUnwindSafe(call)).is_err());
}

fn maybe_yield() {
    if fastrand::u8(0..4) == 0 {
        thread::yield_now();
    }
}
