//! A readers-writer lock built on a mutex and two condition variables.
//!
//! The mutex protects a few counters and is never held while a caller uses the value. Each reader
//! gets a clone of an `Arc<T>`. A writer gets the only one, which allows mutable access without
//! `unsafe`.
//!
//! The lock is *phase-fair*: readers and writers take turns. A waiting writer blocks new readers,
//! and a writer that finishes admits all waiting readers before the next writer. Writers take
//! numbered tickets and run in that order. As a result, no caller starves.

use std::mem;
use std::sync::Arc;

use parking_lot::{Condvar, Mutex};
use scopeguard::guard;

/// A lock that allows any number of readers or one writer at a time.
///
/// The lock is not reentrant: calling it from inside one of its own closures can deadlock.
#[derive(Debug)]
pub struct RwLock<T> {
    state: Mutex<State<T>>,
    readers_turn: Condvar,
    writers_turn: Condvar,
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

    /// Calls `f` with shared access to the value, blocking while a writer is active or waiting.
    ///
    /// If `f` panics, the lock is released.
    pub fn read<R>(&self, f: impl FnOnce(&T) -> R) -> R {
        let value = guard(self.begin_read(), |value| self.end_read(value));
        f(&value)
    }

    /// Calls `f` with exclusive access to the value, blocking until that is possible.
    ///
    /// If `f` panics, the lock is released and the value stays as `f` left it.
    pub fn write<R>(&self, f: impl FnOnce(&mut T) -> R) -> R {
        let mut value = guard(self.begin_write(), |value| self.end_write(value));
        f(Arc::get_mut(&mut value).expect("all readers have dropped their clones"))
    }

    fn begin_read(&self) -> Arc<T> {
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
        state.value.clone().expect("no writer starts while a reader is active")
    }

    fn end_read(&self, value: Arc<T>) {
        // The clone must be gone before a writer can start.
        drop(value);

        let mut state = self.state.lock();
        state.active_readers -= 1;
        if state.active_readers == 0 {
            // Only one writer has the right ticket, and `notify_one` might wake another.
            self.writers_turn.notify_all();
        }
    }

    fn begin_write(&self) -> Arc<T> {
        let mut state = self.state.lock();

        let ticket = state.writes_requested;
        state.writes_requested += 1;
        while state.writes_finished != ticket || state.active_readers > 0 {
            self.writers_turn.wait(&mut state);
        }
        state.value.take().expect("the previous writer has returned the value")
    }

    fn end_write(&self, value: Arc<T>) {
        let mut state = self.state.lock();
        state.value = Some(value);
        state.writes_finished += 1;

        // Admitting the readers here, before they wake up, keeps the next writer from overtaking.
        state.active_readers = mem::take(&mut state.waiting_readers);
        if state.active_readers > 0 {
            self.readers_turn.notify_all();
        } else {
            self.writers_turn.notify_all();
        }
    }
}
