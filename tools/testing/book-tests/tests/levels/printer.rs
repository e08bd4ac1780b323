//! Two threads share a printer, which a semaphore guards.
//!
//! The game "You are the scheduler" shows this code as a level, so its bug is deliberate.

use std::sync::{Condvar, Mutex};

pub struct Pool {
    pub free: Mutex<i32>,
    pub bell: Condvar,
}

/// Returns how many printers are left.
pub fn acquire(pool: &Pool) -> i32 {
    let mut free = pool.free.lock().unwrap();
    if *free == 0 {
        free = pool.bell.wait(free).unwrap();
        note!("wakes up");
    }
    *free -= 1;
    note!("takes a printer, free = {free}");
    *free
}

pub fn release(pool: &Pool) {
    *pool.free.lock().unwrap() += 1;
    note!("returns the printer");
    pool.bell.notify_one();
}
