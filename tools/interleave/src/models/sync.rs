//! The checker's replacements for the locks and the `Condvar` of `parking_lot`.
//!
//! The locks wrap the checker's versions of std's locks, and ignore their poisoning.
//!
//! Unlike in `parking_lot`, a wait without a timeout may wake spuriously, which counts as a
//! preemption. Code that waits in a loop is correct either way.

use std::mem;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{PoisonError, TryLockError, TryLockResult};
use std::time::Duration;

use shuttle::thread::{Thread, ThreadId, current, park};

use super::clock::{self, Instant};
pub use super::locks::MutexGuard;
pub use super::rwlock::{RwLockReadGuard, RwLockWriteGuard};
use super::thread::idle;
use super::{locks, rwlock, turns};
use crate::tasks;

/// A mutex without poisoning.
#[derive(Debug, Default)]
pub struct Mutex<T: ?Sized>(locks::Mutex<T>);

impl<T> Mutex<T> {
    /// Creates an unlocked mutex.
    #[track_caller]
    pub const fn new(value: T) -> Self {
        Self(locks::Mutex::new(value))
    }

    /// Returns the value.
    pub fn into_inner(self) -> T {
        self.0.into_inner().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T: ?Sized> Mutex<T> {
    /// Blocks until it has the lock.
    pub fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns `None` instead of blocking.
    pub fn try_lock(&self) -> Option<MutexGuard<'_, T>> {
        ignore_poison(self.0.try_lock())
    }

    /// Returns the value without locking.
    pub fn get_mut(&mut self) -> &mut T {
        self.0.get_mut().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T> MutexGuard<'_, T> {
    /// Unlocks the mutex, calls `work`, and locks it again.
    pub fn unlocked<R>(this: &mut Self, work: impl FnOnce() -> R) -> R {
        this.unlock();
        let result = catch_unwind(AssertUnwindSafe(work));
        *this = this.mutex.lock().unwrap_or_else(PoisonError::into_inner);
        result.unwrap_or_else(|payload| resume_unwind(payload))
    }
}

/// A lock for many readers or one writer, without poisoning.
#[derive(Debug, Default)]
pub struct RwLock<T: ?Sized>(rwlock::RwLock<T>);

impl<T> RwLock<T> {
    /// Creates an unlocked lock.
    #[track_caller]
    pub const fn new(value: T) -> Self {
        Self(rwlock::RwLock::new(value))
    }

    /// Returns the value.
    pub fn into_inner(self) -> T {
        self.0.into_inner().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T: ?Sized> RwLock<T> {
    /// Blocks until no thread writes or is waiting to write.
    pub fn read(&self) -> RwLockReadGuard<'_, T> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Blocks until no other thread reads or writes.
    pub fn write(&self) -> RwLockWriteGuard<'_, T> {
        self.0.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns `None` if [`read`](Self::read) would block.
    pub fn try_read(&self) -> Option<RwLockReadGuard<'_, T>> {
        ignore_poison(self.0.try_read())
    }

    /// Returns `None` if [`write`](Self::write) would block.
    pub fn try_write(&self) -> Option<RwLockWriteGuard<'_, T>> {
        ignore_poison(self.0.try_write())
    }

    /// Returns the value without locking.
    pub fn get_mut(&mut self) -> &mut T {
        self.0.get_mut().unwrap_or_else(PoisonError::into_inner)
    }
}

fn ignore_poison<G>(result: TryLockResult<G>) -> Option<G> {
    match result {
        Ok(guard) => Some(guard),
        Err(TryLockError::Poisoned(poison)) => Some(poison.into_inner()),
        Err(TryLockError::WouldBlock) => None,
    }
}

/// Says whether a wait ended because of its timeout.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WaitTimeoutResult(pub(super) bool);

impl WaitTimeoutResult {
    pub(super) const TIMED_OUT: Self = Self(true);
    pub(super) const NOT_TIMED_OUT: Self = Self(false);

    /// Returns whether the timeout expired before the thread was notified.
    pub fn timed_out(self) -> bool {
        self.0
    }
}

/// A condition variable.
#[derive(Debug, Default)]
pub struct Condvar {
    /// The threads that have not been notified. This is std's mutex, which adds no switch points.
    waiters: std::sync::Mutex<Vec<Waiter>>,
}

/// A thread that waits on a [`Condvar`], by the way in which it has to be woken.
#[derive(Debug)]
enum Waiter {
    Parked(Thread),
    /// The thread is in [`clock::wait_until`].
    Timed(ThreadId),
}

impl Waiter {
    fn id(&self) -> ThreadId {
        match self {
            Self::Parked(thread) => thread.id(),
            Self::Timed(id) => *id,
        }
    }

    fn wake(&self) {
        match self {
            Self::Parked(thread) => thread.unpark(),
            Self::Timed(id) => turns::wake(tasks::number(*id)),
        }
    }
}

impl Condvar {
    /// Creates a condition variable.
    pub const fn new() -> Self {
        Self { waiters: std::sync::Mutex::new(Vec::new()) }
    }

    /// Blocks until the thread is notified.
    pub fn wait<T>(&self, guard: &mut MutexGuard<'_, T>) {
        self.wait_as(Waiter::Parked(current()), guard, Instant::NEVER, park);
    }

    /// Blocks until the thread is notified or the deadline has come.
    pub fn wait_until<T>(
        &self,
        guard: &mut MutexGuard<'_, T>,
        deadline: Instant,
    ) -> WaitTimeoutResult {
        let me = current();
        let id = me.id();
        if deadline <= Instant::now() {
            // Other threads can still take the lock and notify this one in between.
            self.wait_as(Waiter::Timed(id), guard, deadline, turns::switch_point)
        } else if clock::is_paused() {
            // Only `clock::advance` can make the timeout expire.
            deadline.set_timer(clock::unparker());
            self.wait_as(Waiter::Parked(me), guard, deadline, park)
        } else {
            let block = || _ = idle(|| clock::wait_until(deadline, || !self.is_waiting(id)));
            self.wait_as(Waiter::Timed(id), guard, deadline, block)
        }
    }

    /// Blocks until the thread is notified or the timeout has expired.
    pub fn wait_for<T>(
        &self,
        guard: &mut MutexGuard<'_, T>,
        timeout: Duration,
    ) -> WaitTimeoutResult {
        if let Some(deadline) = Instant::now().checked_add(timeout) {
            return self.wait_until(guard, deadline);
        }
        self.wait(guard);
        WaitTimeoutResult::NOT_TIMED_OUT
    }

    /// Wakes the thread that has waited longest, and returns whether there was one.
    pub fn notify_one(&self) -> bool {
        let mut waiters = self.waiters();
        if waiters.is_empty() {
            return false;
        }
        let first = waiters.remove(0);
        drop(waiters);
        first.wake();
        true
    }

    /// Wakes all waiting threads, and returns their number.
    pub fn notify_all(&self) -> usize {
        let waiters = mem::take(&mut *self.waiters());
        for waiter in &waiters {
            waiter.wake();
        }
        waiters.len()
    }

    fn waiters(&self) -> std::sync::MutexGuard<'_, Vec<Waiter>> {
        self.waiters.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_waiting(&self, id: ThreadId) -> bool {
        self.waiters().iter().any(|waiter| waiter.id() == id)
    }

    fn remove(&self, id: ThreadId) {
        self.waiters().retain(|waiter| waiter.id() != id);
    }

    /// Calls `block` with the mutex unlocked, and returns whether the wait has timed out.
    fn wait_as<T>(
        &self,
        waiter: Waiter,
        guard: &mut MutexGuard<'_, T>,
        deadline: Instant,
        block: impl FnOnce(),
    ) -> WaitTimeoutResult {
        let id = waiter.id();
        self.waiters().push(waiter);
        let timed_out = MutexGuard::unlocked(guard, || {
            block();

            // A notification removes the waiter from the list. As in `parking_lot`, one that has
            // timed out cannot be notified while it locks the mutex again.
            let timed_out = self.is_waiting(id) && deadline <= Instant::now();
            if timed_out {
                self.remove(id);
            }
            timed_out
        });

        // After a spurious wakeup it stays in the list until now, because a real one would still wait.
        self.remove(id);
        WaitTimeoutResult(timed_out)
    }
}
