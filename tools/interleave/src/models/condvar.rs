//! The checker's replacement for `std::sync::Condvar`.
//!
//! A wait without a timeout uses the `Condvar` of the `shuttle` crate, which runs the threads. That one
//! knows no time, so a thread with a timeout instead adds itself to a list and waits on the simulated
//! clock. Notifying it removes it from the list.
//!
//! `notify_one` may wake any waiter. The schedule chooses between those without a timeout and each
//! one in the list. Among the former, shuttle wakes the one that is scheduled first.

use std::mem;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{LockResult, PoisonError};
use std::time::Duration;

use super::calm::{calm, is_calm};
use super::clock::{Instant, wait_until};
use super::locks::MutexGuard;
use super::sync::WaitTimeoutResult;
use super::thread::idle;
use super::turns;
use crate::record::{Action, record};
use crate::tasks;

/// The checker's [`std::sync::Condvar`]. Unlike that, it never wakes spuriously.
#[derive(Debug, Default)]
pub struct Condvar {
    untimed: shuttle::sync::Condvar,
    /// The number of threads that wait on `untimed` and have not been notified.
    untimed_count: AtomicUsize,
    /// The threads that wait with a timeout and have not been notified. This is std's mutex, which
    /// adds no switch points.
    timed: std::sync::Mutex<Vec<usize>>,
}

impl Condvar {
    /// Creates a condition variable.
    #[track_caller]
    pub const fn new() -> Self {
        let timed = std::sync::Mutex::new(Vec::new());
        Self { untimed: shuttle::sync::Condvar::new(), untimed_count: AtomicUsize::new(0), timed }
    }

    /// Blocks until the thread is notified.
    ///
    /// # Errors
    ///
    /// Fails if the mutex is poisoned.
    pub fn wait<'a, T>(&self, mut guard: MutexGuard<'a, T>) -> LockResult<MutexGuard<'a, T>> {
        let mutex = guard.mutex;
        let inner = guard.guard.take().expect("it is locked");
        // Shuttle has a switch point before it registers the waiter, where the count is too high.
        // That would take a notification from a thread with a timeout, so the switch comes earlier.
        let has_rivals = !self.timed().is_empty();
        let mut was_preemptible = None;
        if has_rivals {
            turns::switch_point();
            was_preemptible = Some(turns::set_preemptible(false));
        }
        self.untimed_count.fetch_add(1, Relaxed);
        record(Action::Unlocks(mutex.address()));
        let inner = idle(|| self.untimed.wait(inner));
        if let Some(was_preemptible) = was_preemptible {
            turns::set_preemptible(was_preemptible);
        }
        mutex.guard(inner.unwrap_or_else(PoisonError::into_inner))
    }

    /// Blocks while the condition is true.
    ///
    /// # Errors
    ///
    /// Fails if the mutex is poisoned.
    pub fn wait_while<'a, T>(
        &self,
        mut guard: MutexGuard<'a, T>,
        mut condition: impl FnMut(&mut T) -> bool,
    ) -> LockResult<MutexGuard<'a, T>> {
        while condition(&mut guard) {
            guard = self.wait(guard)?;
        }
        Ok(guard)
    }

    /// Blocks until the thread is notified or the timeout has expired.
    ///
    /// # Errors
    ///
    /// Fails if the mutex is poisoned.
    pub fn wait_timeout<'a, T>(
        &self,
        mut guard: MutexGuard<'a, T>,
        timeout: Duration,
    ) -> LockResult<(MutexGuard<'a, T>, WaitTimeoutResult)> {
        let deadline = Instant::after(timeout);
        let mutex = guard.mutex;
        let me = tasks::me();

        self.timed().push(me);
        guard.unlock();
        let was_woken = idle(|| wait_until(deadline, || !self.timed().contains(&me)));
        self.timed().retain(|thread| *thread != me);

        let result = WaitTimeoutResult(!was_woken);
        match mutex.lock() {
            Ok(guard) => Ok((guard, result)),
            Err(poison) => Err(PoisonError::new((poison.into_inner(), result))),
        }
    }

    /// Blocks while the condition is true, until the timeout has expired.
    ///
    /// # Errors
    ///
    /// Fails if the mutex is poisoned.
    pub fn wait_timeout_while<'a, T>(
        &self,
        mut guard: MutexGuard<'a, T>,
        timeout: Duration,
        mut condition: impl FnMut(&mut T) -> bool,
    ) -> LockResult<(MutexGuard<'a, T>, WaitTimeoutResult)> {
        let deadline = Instant::after(timeout);
        loop {
            if !condition(&mut guard) {
                return Ok((guard, WaitTimeoutResult::NOT_TIMED_OUT));
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Ok((guard, WaitTimeoutResult::TIMED_OUT));
            }
            (guard, _) = self.wait_timeout(guard, left)?;
        }
    }

    fn timed(&self) -> std::sync::MutexGuard<'_, Vec<usize>> {
        self.timed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Wakes one waiting thread.
    pub fn notify_one(&self) {
        turns::switch_point();
        // In this list, `None` stands for all threads without a timeout.
        let mut waiters: Vec<_> = self.timed().iter().copied().map(Some).collect();
        if self.untimed_count.load(Relaxed) > 0 || waiters.is_empty() {
            waiters.insert(0, None);
        }
        let index = if waiters.len() > 1 && !is_calm() { turns::choose(waiters.len()) } else { 0 };
        if index > 0 {
            record(Action::Deviation("notify_one wakes another waiter, one with a timeout".into()));
        }

        if let Some(chosen) = waiters[index] {
            self.timed().retain(|thread| *thread != chosen);
            turns::wake(chosen);
        } else {
            calm(|| self.untimed.notify_one()); // No thread is preempted inside `calm`.
            self.untimed_count.store(self.untimed_count.load(Relaxed).saturating_sub(1), Relaxed);
        }
    }

    /// Wakes all waiting threads.
    pub fn notify_all(&self) {
        self.untimed.notify_all();
        self.untimed_count.store(0, Relaxed);
        let timed = mem::take(&mut *self.timed());
        for thread in timed {
            turns::wake(thread);
        }
    }
}
