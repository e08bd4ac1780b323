use std::sync::Barrier;
use std::thread;

use async_lock::{RwLock, RwLockWriteGuard, Semaphore};

use crate::let_others_block;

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

/// The second `notify(1)` does nothing, because the first waiter has not run yet.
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
