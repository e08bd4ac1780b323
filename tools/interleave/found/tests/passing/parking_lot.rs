//! Concurrent use of the `Condvar` and the `RwLock` of `parking_lot`.
//!
//! `cargo interleave test` runs these tests under many thread schedules, and has found none that
//! fails.

use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::thread;

use parking_lot::{Condvar, Mutex, RwLock};

#[test]
fn a_condvar_loses_no_wakeup() {
    let is_ready = Mutex::new(false);
    let changed = Condvar::new();

    thread::scope(|scope| {
        scope.spawn(|| {
            *is_ready.lock() = true;
            changed.notify_one();
        });
        changed.wait_while(&mut is_ready.lock(), |is_ready| !*is_ready);
    });
}

/// The value is odd only while a writer holds the lock.
#[test]
fn an_rw_lock_hides_writes_in_progress() {
    let lock = RwLock::new(AtomicU32::new(0));
    let add_two = || {
        let value = lock.write();
        value.fetch_add(1, SeqCst);
        value.fetch_add(1, SeqCst);
    };

    thread::scope(|scope| {
        scope.spawn(add_two);
        scope.spawn(add_two);
        assert_eq!(lock.read().load(SeqCst) % 2, 0);
    });
}
