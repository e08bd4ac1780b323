//! Replacements for the parts of `std` and `parking_lot` that the RW lock's `fast.rs` uses, built on
//! the loom model checker.
//!
//! Its test imports this crate under the names `std` and `parking_lot`, so that it can check that
//! file without changing it. Everything that is not replaced here is re-exported from the real
//! `std`.

#![expect(unsafe_code, reason = "the lock hands out a pointer to its value, like the real one")]

use std::cell::UnsafeCell;
use std::ops::{Deref, DerefMut};

pub use std::*;

/// Loom's atomics, mutex and condition variable.
pub mod sync {
    pub use loom::sync::*;
}

/// Loom's threads.
pub mod thread {
    pub use loom::thread::*;

    /// Lets other threads run, because loom has no clock.
    pub fn sleep(_: std::time::Duration) {
        loom::thread::yield_now();
    }
}

/// A model of `parking_lot::RwLock`.
#[derive(Debug)]
pub struct RwLock<T> {
    lock: loom::sync::RwLock<()>,
    value: UnsafeCell<T>,
}

/// A model of `parking_lot::RwLockWriteGuard`.
#[derive(Debug)]
pub struct RwLockWriteGuard<'a, T> {
    value: &'a UnsafeCell<T>,
    _locked: loom::sync::RwLockWriteGuard<'a, ()>,
}

impl<T> RwLock<T> {
    /// Creates an unlocked lock.
    pub fn new(value: T) -> Self {
        Self { lock: loom::sync::RwLock::new(()), value: UnsafeCell::new(value) }
    }

    /// Takes the lock for reading.
    pub fn read(&self) -> loom::sync::RwLockReadGuard<'_, ()> {
        self.lock.read().unwrap()
    }

    /// Takes the lock for writing.
    pub fn write(&self) -> RwLockWriteGuard<'_, T> {
        RwLockWriteGuard { value: &self.value, _locked: self.lock.write().unwrap() }
    }

    /// Returns a pointer to the value without taking the lock.
    pub fn data_ptr(&self) -> *mut T {
        self.value.get()
    }
}

impl<T> RwLockWriteGuard<'_, T> {
    /// Releases the lock. Loom tries every order of waiters anyway.
    pub fn unlock_fair(guard: Self) {
        drop(guard);
    }
}

impl<T> Deref for RwLockWriteGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        // SAFETY: The guard holds the lock.
        unsafe { &*self.value.get() }
    }
}

impl<T> DerefMut for RwLockWriteGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        // SAFETY: The guard holds the lock. A concurrent access through `data_ptr` would be the bug
        // that the test looks for.
        unsafe { &mut *self.value.get() }
    }
}
