//! Tests of the readers-writer lock on real threads, one per guarantee.
//!
//! A test that has no assertion fails by hanging, which `with_timeout` turns into a panic. The
//! exact order of waiters is tested in `tests/schedules`.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.

use std::cell::OnceCell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Barrier};
use std::thread;
use std::time::{Duration, Instant};

use super::variant::RwLock;
use crate::with_timeout;

#[test]
fn many_readers_hold_the_lock_at_once() {
    const READERS: usize = 100;

    with_timeout(|| {
        let lock = RwLock::new(());
        let all_reading = Barrier::new(READERS);
        thread::scope(|scope| {
            for _ in 0..READERS {
                scope.spawn(|| {
                    let _guard = lock.read();
                    all_reading.wait();
                });
            }
        });
    });
}

#[test]
fn try_read_succeeds_during_a_read_but_not_during_a_write() {
    with_timeout(|| {
        let lock = RwLock::new(0);

        let reader = lock.read();
        assert_eq!(lock.try_read().as_deref(), Some(&0));
        drop(reader);

        let mut writer = lock.write();
        *writer = 1;
        assert!(lock.try_read().is_none());
        drop(writer);

        assert_eq!(lock.try_read().as_deref(), Some(&1));
        drop(lock.write());
    });
}

/// Two readers take turns so that one of them always holds the lock. The writer gets it only if a
/// waiting writer blocks new readers.
#[test]
fn overlapping_readers_do_not_starve_a_writer() {
    with_timeout(|| {
        let lock = RwLock::new(());
        let reads = AtomicUsize::new(0);
        let written = AtomicBool::new(false);

        // Each reader holds the lock until the next one has it too. If that takes 100 ms, the next
        // one must be blocked by the writer.
        let wait_for_next_reader = || {
            let own_number = reads.fetch_add(1, SeqCst) + 1;
            let deadline = Instant::now() + Duration::from_millis(100);
            while reads.load(SeqCst) == own_number && Instant::now() < deadline {
                thread::yield_now();
            }
        };

        thread::scope(|scope| {
            for _ in 0..2 {
                scope.spawn(|| {
                    while !written.load(SeqCst) {
                        let _guard = lock.read();
                        wait_for_next_reader();
                    }
                });
            }

            // Write only once the readers are overlapping.
            while reads.load(SeqCst) < 10 {
                thread::yield_now();
            }
            let _guard = lock.write();
            written.store(true, SeqCst);
        });
    });
}

/// Three threads write without a pause, and the main thread must still get to read and write.
#[test]
fn busy_writers_do_not_starve_other_callers() {
    with_timeout(|| {
        let lock = RwLock::new(());
        let writes = AtomicUsize::new(0);
        let done = AtomicBool::new(false);

        let slow_write = || {
            writes.fetch_add(1, SeqCst);
            let deadline = Instant::now() + Duration::from_micros(200);
            while Instant::now() < deadline {}
        };

        let wait_for_next_write = || {
            let previous = writes.load(SeqCst);
            while writes.load(SeqCst) == previous {
                thread::yield_now();
            }
        };

        thread::scope(|scope| {
            for _ in 0..3 {
                scope.spawn(|| {
                    while !done.load(SeqCst) {
                        let _guard = lock.write();
                        slow_write();
                    }
                });
            }
            for _ in 0..10 {
                wait_for_next_write();
                drop(lock.read());
                wait_for_next_write();
                drop(lock.write());
            }
            done.store(true, SeqCst);
        });
    });
}

#[test]
fn a_panic_releases_the_lock_and_leaves_the_value_as_it_is() {
    with_timeout(|| {
        let lock = RwLock::new(0);

        let write = catch_unwind(AssertUnwindSafe(|| {
            let mut value = lock.write();
            *value = 1;
            panic!("this write panics on purpose");
        }));
        assert!(write.is_err());

        let read = catch_unwind(AssertUnwindSafe(|| {
            let _guard = lock.read();
            panic!("this read panics on purpose");
        }));
        assert!(read.is_err());

        *lock.write() += 1;
        assert_eq!(*lock.read(), 2);
    });
}

#[test]
fn the_lock_works_in_the_destructor_of_a_thread_local() {
    struct IncrementOnDrop(Arc<RwLock<u32>>);

    impl Drop for IncrementOnDrop {
        fn drop(&mut self) {
            let before = *self.0.read();
            *self.0.write() = before + 1;
        }
    }

    thread_local! {
        static LOCAL: OnceCell<IncrementOnDrop> = const { OnceCell::new() };
    }

    with_timeout(|| {
        let lock = Arc::new(RwLock::new(0));
        let shared = Arc::clone(&lock);
        let exiting = thread::spawn(move || {
            // `LOCAL` is created before any thread-local of the lock, and so is destroyed after it.
            LOCAL.with(|local| {
                local.get_or_init(|| IncrementOnDrop(Arc::clone(&shared)));
            });
            drop(shared.read());
        });

        exiting.join().unwrap();
        assert_eq!(*lock.read(), 1);
    });
}

#[test]
#[expect(clippy::large_stack_arrays, reason = "the test needs a large value")]
fn the_value_may_be_larger_than_the_default_stack() {
    const MIB: usize = 1 << 20;

    // A spawned thread has a stack of 2 MiB by default.
    with_timeout(|| {
        let with_large_stack = thread::Builder::new().stack_size(64 * MIB);
        let creator = with_large_stack.spawn(|| Arc::new(RwLock::new([1_u8; 4 * MIB]))).unwrap();
        let lock = creator.join().unwrap();

        lock.write()[0] = 2;
        assert_eq!(lock.read()[..2], [2, 1]);
    });
}
