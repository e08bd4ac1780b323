//! Lost wakeups in the `RwLock` and the `Semaphore` of async-lock.
//!
//! Each test expects the correct behavior, so `cargo interleave test` finds a schedule in which it
//! panics or deadlocks.

use std::sync::Barrier;
use std::thread;

use async_lock::{RwLock, RwLockWriteGuard, Semaphore};

use crate::let_others_block;

/// `downgrade_to_upgradable` admits readers again, but does not wake those that are already
/// waiting.
#[test]
fn a_downgrade_wakes_a_blocked_reader() {
    let lock = RwLock::new(1);
    let write_guard = lock.write_blocking();

    thread::scope(|scope| {
        scope.spawn(|| *lock.read_blocking());
        let_others_block();
        let read_guard = RwLockWriteGuard::downgrade_to_upgradable(write_guard);
        drop(read_guard);
    });
}

/// Each released permit calls `notify(1)`, which does nothing while an earlier notified waiter has
/// not run yet. The second waiter stays blocked, and the first waits for it at the barrier.
#[test]
fn two_released_permits_wake_two_waiters() {
    let semaphore = Semaphore::new(2);
    let permits = [semaphore.acquire_blocking(), semaphore.acquire_blocking()];
    let both_acquired = Barrier::new(2);

    thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                let _permit = semaphore.acquire_blocking();
                both_acquired.wait();
            });
        }
        let_others_block();
        drop(permits);
    });
}
