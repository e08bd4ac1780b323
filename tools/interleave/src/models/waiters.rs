//! Blocking and waking for the checker's channels, barriers, `Once` and other simple primitives.
//!
//! Such a primitive keeps its state as plain data. An operation starts with a switch point, changes
//! the state, and wakes its [`Waiters`], which check their conditions again. No other thread runs
//! between a check and the registration of the waker, so no wakeup is lost.

use std::future::poll_fn;
use std::mem;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Wake, Waker};

use shuttle::future::block_on;

use super::clock::{Instant, wait_until};
use super::turns;
use crate::record::{Action, record};
use crate::tasks;

/// The threads that are blocked until some state changes.
#[derive(Debug)]
pub(super) struct Waiters(Mutex<Vec<Waker>>);

impl Waiters {
    pub(super) const fn new() -> Self {
        Self(Mutex::new(Vec::new()))
    }

    /// Blocks until `attempt` returns something. It is called at once, and after each wakeup.
    pub(super) fn wait<T>(&self, mut attempt: impl FnMut() -> Option<T>) -> T {
        if let Some(result) = attempt() {
            return result;
        }

        record(Action::Waits);
        block_on(poll_fn(|context| {
            let result = attempt();
            if result.is_none() {
                self.wakers().push(context.waker().clone());
            }
            result.map_or(Poll::Pending, Poll::Ready)
        }))
    }

    /// Like [`wait`](Self::wait), but returns `None` at the deadline, if there is one.
    pub(super) fn wait_until<T>(
        &self,
        deadline: Option<Instant>,
        mut attempt: impl FnMut() -> Option<T>,
    ) -> Option<T> {
        let Some(deadline) = deadline else { return Some(self.wait(attempt)) };

        let waker = Waker::from(Arc::new(TimedWaiter { thread: tasks::me() }));
        let mut result = None;
        record(Action::Waits);
        wait_until(deadline, || {
            result = attempt();
            if result.is_none() {
                self.wakers().push(waker.clone());
            }
            result.is_some()
        });
        result
    }

    pub(super) fn wake_all(&self) {
        let wakers = mem::take(&mut *self.wakers());
        wakers.into_iter().for_each(Waker::wake);
    }

    fn wakers(&self) -> MutexGuard<'_, Vec<Waker>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Wakes a thread that is in [`wait_until`].
struct TimedWaiter {
    thread: usize,
}

impl Wake for TimedWaiter {
    fn wake(self: Arc<Self>) {
        turns::wake(self.thread);
    }
}
