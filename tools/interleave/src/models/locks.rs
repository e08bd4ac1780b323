//! The checker's replacement for `std::sync::Mutex`.
//!
//! It wraps the mutex of the `shuttle` crate, which runs the threads, and changes two things. Only a
//! panic of the thread that holds the mutex poisons it. And there is a switch point, at which another
//! thread may run, after an unlock.

use std::cell::Cell;
use std::fmt;
use std::ops::{Deref, DerefMut};
use std::ptr;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{LockResult, PoisonError, TryLockError, TryLockResult};

use super::calm::calm;
use super::panics::panicking;
use super::turns::switch_point;
use crate::record::{Action, record};
use crate::tasks::assert_in_scenario;

thread_local! {
    /// Whether a thread can also be preempted just before it unlocks a mutex.
    ///
    /// Only `try_lock` can observe the difference, so these schedules are left out at first. The
    /// first `try_lock` sets this flag, and the search then restarts with it set.
    static PREEMPTS_UNLOCK: Cell<bool> = const { Cell::new(false) };
}

pub(super) fn reset(preempts_unlock: bool) {
    PREEMPTS_UNLOCK.set(preempts_unlock);
}

pub(super) fn preempts_unlock() -> bool {
    PREEMPTS_UNLOCK.get()
}

/// The checker's [`std::sync::Mutex`].
#[derive(Default)]
pub struct Mutex<T: ?Sized> {
    is_poisoned: AtomicBool,
    inner: shuttle::sync::Mutex<T>,
}

/// The checker's [`std::sync::MutexGuard`].
#[must_use]
pub struct MutexGuard<'a, T: ?Sized> {
    pub(super) mutex: &'a Mutex<T>,
    /// As in std, a thread that was already unwinding when it locked does not poison the mutex.
    was_panicking: bool,
    /// This is `None` while the thread waits on a `Condvar`.
    pub(super) guard: Option<shuttle::sync::MutexGuard<'a, T>>,
}

impl<T> Mutex<T> {
    /// Creates an unlocked mutex.
    #[track_caller]
    pub const fn new(value: T) -> Self {
        Self { is_poisoned: AtomicBool::new(false), inner: shuttle::sync::Mutex::new(value) }
    }

    /// Returns the value.
    ///
    /// # Errors
    ///
    /// Fails if the mutex is poisoned.
    pub fn into_inner(self) -> LockResult<T> {
        let value = self.inner.into_inner().unwrap_or_else(PoisonError::into_inner);
        if self.is_poisoned.into_inner() { Err(PoisonError::new(value)) } else { Ok(value) }
    }
}

impl<T: ?Sized> Mutex<T> {
    /// Blocks until it has the lock.
    ///
    /// # Errors
    ///
    /// Fails if the mutex is poisoned.
    pub fn lock(&self) -> LockResult<MutexGuard<'_, T>> {
        assert_in_scenario();
        record(Action::WaitsForLock(self.address()));
        let guard = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
        self.guard(guard)
    }

    /// Locks the mutex without blocking.
    ///
    /// # Errors
    ///
    /// Fails if the mutex is locked or poisoned.
    pub fn try_lock(&self) -> TryLockResult<MutexGuard<'_, T>> {
        PREEMPTS_UNLOCK.set(true);
        let guard = match self.inner.try_lock() {
            Ok(guard) => guard,
            Err(TryLockError::Poisoned(poison)) => poison.into_inner(),
            Err(TryLockError::WouldBlock) => return Err(TryLockError::WouldBlock),
        };
        Ok(self.guard(guard)?)
    }

    /// Wraps a guard that has just been acquired, and logs that for the trace.
    pub(super) fn guard<'a>(
        &'a self,
        guard: shuttle::sync::MutexGuard<'a, T>,
    ) -> LockResult<MutexGuard<'a, T>> {
        record(Action::Locks(self.address()));
        let guard = MutexGuard { mutex: self, was_panicking: panicking(), guard: Some(guard) };
        if self.is_poisoned() { Err(PoisonError::new(guard)) } else { Ok(guard) }
    }

    /// Identifies the mutex in the log.
    pub(super) fn address(&self) -> usize {
        ptr::from_ref(&self.is_poisoned).addr()
    }

    /// Returns whether a thread has panicked while it held the lock.
    pub fn is_poisoned(&self) -> bool {
        self.is_poisoned.load(Relaxed)
    }

    /// Marks the mutex as not poisoned.
    pub fn clear_poison(&self) {
        self.is_poisoned.store(false, Relaxed);
    }

    /// Returns the value without locking.
    ///
    /// # Errors
    ///
    /// Fails if the mutex is poisoned.
    pub fn get_mut(&mut self) -> LockResult<&mut T> {
        let value = self.inner.get_mut().unwrap_or_else(PoisonError::into_inner);
        if *self.is_poisoned.get_mut() { Err(PoisonError::new(value)) } else { Ok(value) }
    }
}

impl<T> From<T> for Mutex<T> {
    fn from(value: T) -> Self {
        Self::new(value)
    }
}

impl<T: ?Sized + fmt::Debug> fmt::Debug for Mutex<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.inner, f)
    }
}

impl<T: ?Sized> MutexGuard<'_, T> {
    /// Unlocks without a switch point afterwards, for a caller that is about to block.
    pub(super) fn unlock(&mut self) {
        if let Some(guard) = self.guard.take() {
            if !self.was_panicking && panicking() {
                self.mutex.is_poisoned.store(true, Relaxed);
            }
            if preempts_unlock() {
                drop(guard); // Shuttle has a switch point before it unlocks.
            } else {
                calm(|| drop(guard)); // No thread is preempted inside `calm`.
            }
            record(Action::Unlocks(self.mutex.address()));
        }
    }
}

impl<T: ?Sized> Drop for MutexGuard<'_, T> {
    fn drop(&mut self) {
        if self.guard.is_some() {
            self.unlock();
            switch_point();
        }
    }
}

impl<T: ?Sized> Deref for MutexGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.guard.as_ref().expect("it is locked")
    }
}

impl<T: ?Sized> DerefMut for MutexGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        self.guard.as_mut().expect("it is locked")
    }
}

impl<T: ?Sized + fmt::Debug> fmt::Debug for MutexGuard<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&**self, f)
    }
}

impl<T: ?Sized + fmt::Display> fmt::Display for MutexGuard<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&**self, f)
    }
}
