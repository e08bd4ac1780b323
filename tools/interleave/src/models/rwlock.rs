//! The checker's replacement for `std::sync::RwLock`.
//!
//! Threads block on a semaphore of the `shuttle` crate, where the checker can switch between them. A
//! real `RwLock` inside only provides the guards, so that no unsafe code is needed.
//!
//! Waiters are served in order, so a waiting writer blocks later readers, as it does in std on Linux
//! and in `parking_lot`. A thread may hold two read guards, and deadlocks if a writer arrives between
//! them.

use std::ops::{Deref, DerefMut};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{self as real, LockResult, PoisonError, TryLockError, TryLockResult};
use std::{fmt, ptr};

use shuttle::future::batch_semaphore::{BatchSemaphore, Fairness};

use super::panics::panicking;
use crate::record::{Action, record};
use crate::tasks::assert_in_scenario;

/// A reader takes one permit, and a writer takes all of them.
const ALL_PERMITS: usize = 1 << 24;

/// The checker's [`std::sync::RwLock`].
pub struct RwLock<T: ?Sized> {
    permits: BatchSemaphore,
    is_poisoned: AtomicBool,
    /// It is only locked by a thread that has the permits, so it never blocks.
    value: real::RwLock<T>,
}

/// The checker's [`std::sync::RwLockReadGuard`].
#[must_use]
pub struct RwLockReadGuard<'a, T: ?Sized> {
    // The fields are dropped in this order.
    value: real::RwLockReadGuard<'a, T>,
    _permits: Permits<'a>,
}

/// The checker's [`std::sync::RwLockWriteGuard`].
#[must_use]
pub struct RwLockWriteGuard<'a, T: ?Sized> {
    value: real::RwLockWriteGuard<'a, T>,
    _permits: Permits<'a>,
}

/// The permits that a guard holds. Dropping them unlocks.
struct Permits<'a> {
    semaphore: &'a BatchSemaphore,
    count: usize,
    /// The flag to set if the thread panics while it has the permits.
    poisons: Option<&'a AtomicBool>,
}

impl<T> RwLock<T> {
    /// Creates an unlocked lock.
    #[track_caller]
    pub const fn new(value: T) -> Self {
        Self {
            permits: BatchSemaphore::const_new(ALL_PERMITS, Fairness::StrictlyFair),
            is_poisoned: AtomicBool::new(false),
            value: real::RwLock::new(value),
        }
    }

    /// Returns the value.
    ///
    /// # Errors
    ///
    /// Fails if the lock is poisoned.
    pub fn into_inner(self) -> LockResult<T> {
        let value = self.value.into_inner().unwrap_or_else(PoisonError::into_inner);
        check_poison(&self.is_poisoned, value)
    }
}

impl<T: ?Sized> RwLock<T> {
    /// Blocks until no thread writes or is waiting to write.
    ///
    /// # Errors
    ///
    /// Fails if the lock is poisoned.
    pub fn read(&self) -> LockResult<RwLockReadGuard<'_, T>> {
        self.acquire(1);
        self.read_guard()
    }

    /// Blocks until no other thread reads or writes.
    ///
    /// # Errors
    ///
    /// Fails if the lock is poisoned.
    pub fn write(&self) -> LockResult<RwLockWriteGuard<'_, T>> {
        self.acquire(ALL_PERMITS);
        self.write_guard()
    }

    /// Locks for reading without blocking.
    ///
    /// # Errors
    ///
    /// Fails if [`read`](Self::read) would block, or if the lock is poisoned.
    pub fn try_read(&self) -> TryLockResult<RwLockReadGuard<'_, T>> {
        self.permits.try_acquire(1).map_err(|_| TryLockError::WouldBlock)?;
        Ok(self.read_guard()?)
    }

    /// Locks for writing without blocking.
    ///
    /// # Errors
    ///
    /// Fails if [`write`](Self::write) would block, or if the lock is poisoned.
    pub fn try_write(&self) -> TryLockResult<RwLockWriteGuard<'_, T>> {
        self.permits.try_acquire(ALL_PERMITS).map_err(|_| TryLockError::WouldBlock)?;
        Ok(self.write_guard()?)
    }

    /// Returns whether a thread has panicked while it was writing.
    pub fn is_poisoned(&self) -> bool {
        self.is_poisoned.load(Relaxed)
    }

    /// Marks the lock as not poisoned.
    pub fn clear_poison(&self) {
        self.is_poisoned.store(false, Relaxed);
    }

    /// Returns the value without locking.
    ///
    /// # Errors
    ///
    /// Fails if the lock is poisoned.
    pub fn get_mut(&mut self) -> LockResult<&mut T> {
        let value = self.value.get_mut().unwrap_or_else(PoisonError::into_inner);
        check_poison(&self.is_poisoned, value)
    }

    fn acquire(&self, count: usize) {
        assert_in_scenario();
        record(Action::WaitsForLock(address(&self.permits)));
        // The semaphore is closed only while a run is being torn down.
        _ = self.permits.acquire_blocking(count);
    }

    fn read_guard(&self) -> LockResult<RwLockReadGuard<'_, T>> {
        let value = already_acquired(self.value.try_read());
        let guard = RwLockReadGuard { value, _permits: self.own_permits(1, None) };
        check_poison(&self.is_poisoned, guard)
    }

    fn write_guard(&self) -> LockResult<RwLockWriteGuard<'_, T>> {
        let value = already_acquired(self.value.try_write());
        // As in std, a thread that was already unwinding when it locked does not poison the lock.
        let poisons = (!panicking()).then_some(&self.is_poisoned);
        let guard = RwLockWriteGuard { value, _permits: self.own_permits(ALL_PERMITS, poisons) };
        check_poison(&self.is_poisoned, guard)
    }

    /// Wraps permits that have just been acquired, and logs that for the trace.
    fn own_permits<'a>(&'a self, count: usize, poisons: Option<&'a AtomicBool>) -> Permits<'a> {
        record(Action::Locks(address(&self.permits)));
        Permits { semaphore: &self.permits, count, poisons }
    }
}

impl Drop for Permits<'_> {
    fn drop(&mut self) {
        if let Some(is_poisoned) = self.poisons
            && panicking()
        {
            is_poisoned.store(true, Relaxed);
        }
        self.semaphore.release(self.count);
        record(Action::Unlocks(address(self.semaphore)));
    }
}

/// Identifies the lock in the log.
fn address(semaphore: &BatchSemaphore) -> usize {
    ptr::from_ref(semaphore).addr()
}

fn check_poison<G>(is_poisoned: &AtomicBool, guard: G) -> LockResult<G> {
    if is_poisoned.load(Relaxed) { Err(PoisonError::new(guard)) } else { Ok(guard) }
}

/// Ignores std's poison flag, which is also set when a different thread of the scenario panics.
fn already_acquired<G>(result: TryLockResult<G>) -> G {
    match result {
        Ok(guard) => guard,
        Err(TryLockError::Poisoned(poison)) => poison.into_inner(),
        Err(TryLockError::WouldBlock) => panic!("a lock is still held from an earlier run"),
    }
}

impl<T: ?Sized> UnwindSafe for RwLock<T> {}

impl<T: ?Sized> RefUnwindSafe for RwLock<T> {}

impl<T: Default> Default for RwLock<T> {
    fn default() -> Self {
        Self::new(T::default())
    }
}

impl<T> From<T> for RwLock<T> {
    fn from(value: T) -> Self {
        Self::new(value)
    }
}

impl<T: ?Sized + fmt::Debug> fmt::Debug for RwLock<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The inner lock would print its own poison flag, which is not the one that counts.
        let mut fields = f.debug_struct("RwLock");
        match self.value.try_read() {
            Err(TryLockError::WouldBlock) => fields.field("data", &"<locked>"),
            readable => fields.field("data", &already_acquired(readable)),
        };
        fields.field("poisoned", &self.is_poisoned.load(Relaxed)).finish_non_exhaustive()
    }
}

impl<T: ?Sized> Deref for RwLockReadGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T: ?Sized> Deref for RwLockWriteGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T: ?Sized> DerefMut for RwLockWriteGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.value
    }
}

impl<T: ?Sized + fmt::Debug> fmt::Debug for RwLockReadGuard<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (**self).fmt(f)
    }
}

impl<T: ?Sized + fmt::Debug> fmt::Debug for RwLockWriteGuard<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (**self).fmt(f)
    }
}

impl<T: ?Sized + fmt::Display> fmt::Display for RwLockReadGuard<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (**self).fmt(f)
    }
}

impl<T: ?Sized + fmt::Display> fmt::Display for RwLockWriteGuard<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (**self).fmt(f)
    }
}
