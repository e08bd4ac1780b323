//! A readers-writer lock that counts how often it is taken for writing.
//!
//! `main.rs` substitutes it for `parking_lot::RwLock`, so that a test can check that looking up an
//! existing series only takes the read lock.

use std::cell::Cell;

use interleave::{RwLock, RwLockReadGuard, RwLockWriteGuard};

thread_local! {
    static WRITE_LOCKS: Cell<usize> = Cell::new(0);
}

/// Returns how many write locks the current thread has taken.
pub fn count() -> usize {
    WRITE_LOCKS.with(Cell::get)
}

#[derive(Debug, Default)]
pub struct CountingRwLock<T>(RwLock<T>);

impl<T> CountingRwLock<T> {
    pub fn read(&self) -> RwLockReadGuard<'_, T> {
        self.0.read()
    }

    pub fn write(&self) -> RwLockWriteGuard<'_, T> {
        WRITE_LOCKS.with(|count| count.set(count.get() + 1));
        self.0.write()
    }
}
