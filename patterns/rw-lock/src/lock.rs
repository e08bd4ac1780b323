//! A readers-writer lock built on a mutex and two condition variables.
//!
//! The mutex protects a few counters and is never held while a caller uses the value. Each reader
//! gets a clone of an `Arc<T>`. A writer gets the only one, which allows mutable access without
//! `unsafe`.
//!
//! The lock is *phase-fair*: readers and writers take turns. A waiting writer blocks new readers,
//! and a writer that finishes admits all waiting readers before the next writer. Writers take
//! numbered tickets and run in that order. As a result, no caller starves.

use std::fmt;
use std::mem;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use parking_lot::{Condvar, Mutex};

/// A lock that allows any number of readers or one writer at a time.
///
/// It is not reentrant: locking it again while holding a guard can deadlock. A panic releases the
/// lock without poisoning it, and leaves the value as it is.
///
/// # Examples
///
/// ```
/// use rw_lock::RwLock;
///
/// let fruits = RwLock::new(vec!["apple"]);
/// let mut writer = fruits.write();
/// writer.push("pear");
/// assert!(fruits.try_read().is_none());
///
/// drop(writer);
/// assert_eq!(fruits.read().len(), 2);
/// ```
#[derive(Debug)]
pub struct RwLock<T> {
    state: Mutex<State<T>>,
    readers_turn: Condvar,
    writers_turn: Condvar,
}

/// Shared access to the value, which ends when this guard is dropped.
#[must_use = "the lock is released as soon as this guard is dropped"]
pub struct ReadGuard<'a, T> {
    lock: &'a RwLock<T>,
    value: Option<Arc<T>>,
}

/// Exclusive access to the value, which ends when this guard is dropped.
#[must_use = "the lock is released as soon as this guard is dropped"]
pub struct WriteGuard<'a, T> {
    lock: &'a RwLock<T>,
    value: Option<Arc<T>>,
}

#[derive(Debug)]
struct State<T> {
    /// This is `None` while a writer has the value.
    value: Option<Arc<T>>,
    /// The readers that hold the lock, including those that were admitted but have yet to wake up.
    active_readers: usize,
    waiting_readers: usize,
    /// The number of writes requested so far, which is also the next writer's ticket.
    writes_requested: u64,
    /// The number of writes finished so far, which is also the ticket that may write next.
    writes_finished: u64,
}

impl<T> RwLock<T> {
    /// Creates an unlocked lock that protects `value`.
    pub fn new(value: T) -> Self {
        let state = State {
            value: Some(Arc::new(value)),
            active_readers: 0,
            waiting_readers: 0,
            writes_requested: 0,
            writes_finished: 0,
        };
        Self {
            state: Mutex::new(state),
            readers_turn: Condvar::new(),
            writers_turn: Condvar::new(),
        }
    }

    /// Acquires shared access. If a writer is active or waiting, this blocks until one has finished.
    pub fn read(&self) -> ReadGuard<'_, T> {
        let mut state = self.state.lock();

        let writes_finished = state.writes_finished;
        if state.writes_requested == writes_finished {
            state.active_readers += 1;
        } else {
            // The next writer to finish counts this reader as active.
            state.waiting_readers += 1;
            while state.writes_finished == writes_finished {
                self.readers_turn.wait(&mut state);
            }
        }
        ReadGuard { lock: self, value: state.value.clone() }
    }

    /// Acquires shared access, or returns `None` if a writer is active or waiting.
    pub fn try_read(&self) -> Option<ReadGuard<'_, T>> {
        let mut state = self.state.lock();
        if state.writes_requested != state.writes_finished {
            return None;
        }
        state.active_readers += 1;
        Some(ReadGuard { lock: self, value: state.value.clone() })
    }

    /// Acquires exclusive access, blocking until that is possible.
    pub fn write(&self) -> WriteGuard<'_, T> {
        let mut state = self.state.lock();

        let ticket = state.writes_requested;
        state.writes_requested += 1;
        while state.writes_finished != ticket || state.active_readers > 0 {
            self.writers_turn.wait(&mut state);
        }
        WriteGuard { lock: self, value: state.value.take() }
    }
}

impl<T> Drop for ReadGuard<'_, T> {
    fn drop(&mut self) {
        // The clone must be gone before a writer can start.
        self.value = None;

        let mut state = self.lock.state.lock();
        state.active_readers -= 1;
        if state.active_readers == 0 {
            // Only one writer has the right ticket, and `notify_one` might wake another.
            self.lock.writers_turn.notify_all();
        }
    }
}

impl<T> Drop for WriteGuard<'_, T> {
    fn drop(&mut self) {
        let mut state = self.lock.state.lock();
        state.value = self.value.take();
        state.writes_finished += 1;

        // Admitting the readers here, before they wake up, keeps the next writer from overtaking.
        state.active_readers = mem::take(&mut state.waiting_readers);
        if state.active_readers > 0 {
            self.lock.readers_turn.notify_all();
        } else {
            self.lock.writers_turn.notify_all();
        }
    }
}

impl<T> Deref for ReadGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.value.as_ref().expect("a guard has the value until it is dropped")
    }
}

impl<T> Deref for WriteGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.value.as_ref().expect("a guard has the value until it is dropped")
    }
}

impl<T> DerefMut for WriteGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        self.value.as_mut().and_then(Arc::get_mut).expect("a writer has the only `Arc`")
    }
}

impl<T: fmt::Debug> fmt::Debug for ReadGuard<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        T::fmt(self, f)
    }
}

impl<T: fmt::Debug> fmt::Debug for WriteGuard<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        T::fmt(self, f)
    }
}
