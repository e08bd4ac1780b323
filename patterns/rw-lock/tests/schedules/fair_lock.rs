//! A model of `parking_lot::RwLock` for the model checker, which has none of its own.
//!
//! `main.rs` compiles the sharded lock in `fast.rs` against this model, because that lock relies on
//! `parking_lot` for the order of its waiters. Waiters take numbered tickets and are served in that
//! order. As in the real lock, a new writer can overtake them after an ordinary unlock, but not
//! after `unlock_fair`.

#![expect(unsafe_code, reason = "the lock hands out a pointer to its value, like the real one")]

use std::cell::UnsafeCell;
use std::ops::{Deref, DerefMut};

use interleave::{Condvar, Mutex};

#[derive(Debug)]
pub struct RwLock<T> {
    state: Mutex<State>,
    changed: Condvar,
    value: UnsafeCell<T>,
}

// SAFETY: The lock allows either shared access or one exclusive access at a time.
unsafe impl<T: Send + Sync> Sync for RwLock<T> {}

#[derive(Debug, Default)]
struct State {
    /// The number of tickets handed out, which is also the next caller's ticket.
    tickets_taken: usize,
    /// The number of tickets that have had the lock, which is also the ticket that is served next.
    tickets_served: usize,
    readers: usize,
    writing: bool,
    /// Whether the last writer used an ordinary unlock, so that a new writer may skip the queue.
    unlocked_unfairly: bool,
}

/// Gives no access to the value, because `fast.rs` reads it through `data_ptr`.
pub struct RwLockReadGuard<'a, T> {
    lock: &'a RwLock<T>,
}

pub struct RwLockWriteGuard<'a, T> {
    lock: &'a RwLock<T>,
    /// Set by `unlock_fair`, just before the guard is dropped.
    fair: bool,
}

impl<T> RwLock<T> {
    pub fn new(value: T) -> Self {
        Self { state: Mutex::default(), changed: Condvar::new(), value: UnsafeCell::new(value) }
    }

    pub fn read(&self) -> RwLockReadGuard<'_, T> {
        let mut state = self.state.lock();
        let ticket = state.tickets_taken;
        state.tickets_taken += 1;
        while state.tickets_served != ticket || state.writing {
            self.changed.wait(&mut state);
        }
        state.tickets_served += 1;
        state.readers += 1;

        // The next waiter may be a reader too.
        self.changed.notify_all();
        RwLockReadGuard { lock: self }
    }

    pub fn write(&self) -> RwLockWriteGuard<'_, T> {
        let mut state = self.state.lock();
        let overtakes = state.unlocked_unfairly && !state.writing && state.readers == 0;
        if !overtakes {
            let ticket = state.tickets_taken;
            state.tickets_taken += 1;
            while state.tickets_served != ticket || state.writing || state.readers > 0 {
                self.changed.wait(&mut state);
            }
            state.tickets_served += 1;
        }
        state.writing = true;
        RwLockWriteGuard { lock: self, fair: false }
    }

    pub fn data_ptr(&self) -> *mut T {
        self.value.get()
    }
}

impl<T> RwLockWriteGuard<'_, T> {
    pub fn unlock_fair(mut guard: Self) {
        guard.fair = true;
        drop(guard);
    }
}

impl<T> Drop for RwLockReadGuard<'_, T> {
    fn drop(&mut self) {
        let mut state = self.lock.state.lock();
        state.readers -= 1;
        self.lock.changed.notify_all();
    }
}

impl<T> Drop for RwLockWriteGuard<'_, T> {
    fn drop(&mut self) {
        let mut state = self.lock.state.lock();
        state.writing = false;
        state.unlocked_unfairly = !self.fair;
        self.lock.changed.notify_all();
    }
}

impl<T> Deref for RwLockWriteGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        // SAFETY: The guard holds the lock.
        unsafe { &*self.lock.value.get() }
    }
}

impl<T> DerefMut for RwLockWriteGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        // SAFETY: The guard holds the lock. A concurrent access through `data_ptr` would be a bug
        // that the tests look for.
        unsafe { &mut *self.lock.value.get() }
    }
}
