//! Graceful shutdown built on a mutex.
//!
//! The mutex guards a stop flag and the names of the running tasks. A [`Notify`] plays the part of
//! a condition variable: a waiter registers with it *before* checking the state, so a change that
//! happens right after the check still wakes it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::select;
use tokio::sync::Notify;
use tokio::task::coop::consume_budget;
use tokio::task::{self, JoinHandle};

use super::timeout::wait_at_most;

/// Tells tasks to stop and waits for them to end.
///
/// Clones share the same stop signal and the same set of tasks.
#[derive(Clone, Debug, Default)]
pub struct Shutdown {
    shared: Arc<Shared>,
}

impl Shutdown {
    /// Creates a `Shutdown` that has no tasks and is not stopping.
    pub fn new() -> Self {
        Self::default()
    }

    /// Spawns a task that [`finish`](Self::finish) will wait for.
    ///
    /// The task counts as running until `work` and its output have been dropped.
    ///
    /// # Panics
    ///
    /// If called outside a tokio runtime.
    pub fn spawn(
        &self,
        name: impl Into<String>,
        work: impl Future + Send + 'static,
    ) -> JoinHandle<()> {
        let guard = TaskGuard::new(&self.shared, name.into());
        // An aborted task drops its captures in the order of their first use: `work`, then `guard`.
        task::spawn(async move {
            work.await;
            drop(guard);
        })
    }

    /// Tells all tasks to stop, without waiting for them.
    pub fn stop(&self) {
        self.shared.state.lock().is_stopping = true;
        self.shared.changed.notify_waiters();
    }

    /// Calls [`stop`](Self::stop) when `trigger` completes, as in `shutdown.stop_on(signal())`.
    ///
    /// `trigger` runs in a background task, which [`finish`](Self::finish) does not wait for. It is
    /// dropped if something else calls `stop` first.
    ///
    /// # Panics
    ///
    /// If called outside a tokio runtime.
    pub fn stop_on(&self, trigger: impl Future + Send + 'static) {
        let shutdown = self.clone();
        task::spawn(async move {
            shutdown.run(trigger).await;
            shutdown.stop();
        });
    }

    /// Returns whether [`stop`](Self::stop) has been called. Threads can check this in a loop.
    pub fn is_stopping(&self) -> bool {
        self.shared.state.lock().is_stopping
    }

    /// Waits until [`stop`](Self::stop) has been called. The future does not borrow `self`.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub fn stopped(&self) -> impl Future<Output = ()> + Send + use<> {
        let shared = Arc::clone(&self.shared);
        async move { shared.wait_until(|state| state.is_stopping).await }
    }

    /// Runs `work` to completion, or drops it and returns `None` when it is time to stop.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe if `work` is.
    pub async fn run<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        select! {
            // The signal is checked first, so that no work starts after `stop`.
            biased;
            () = self.stopped() => None,
            output = work => Some(output),
        }
    }

    /// Waits until a task has panicked. Every call returns the name of the first task that did.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn panicked(&self) -> String {
        self.shared.wait_until(|state| state.first_panic.is_some()).await;

        let name = self.shared.state.lock().first_panic.clone();
        name.expect("the first panic is never cleared")
    }

    /// Tells all tasks to stop, and waits up to `timeout` for them to end.
    ///
    /// Returns the names of the tasks that are still running, oldest first. They are not aborted.
    ///
    /// # Cancel safety
    ///
    /// Cancelling this method only ends the wait. The tasks are told to stop when the future is
    /// first polled, so call [`stop`](Self::stop) yourself if it may be dropped before that.
    pub async fn finish(&self, timeout: Duration) -> Vec<String> {
        self.stop();

        let all_ended = self.shared.wait_until(|state| state.running.is_empty());
        wait_at_most(timeout, all_ended).await;

        self.shared.state.lock().running.values().cloned().collect()
    }
}

#[derive(Debug, Default)]
struct Shared {
    state: Mutex<State>,
    /// Notified by `stop`, by a panic, and by the last task that ends after `stop`.
    changed: Notify,
}

#[derive(Debug, Default)]
struct State {
    is_stopping: bool,
    /// The names of the running tasks, by ID.
    running: BTreeMap<u64, String>,
    next_id: u64,
    /// The name of the first task that panicked.
    first_panic: Option<String>,
}

impl Shared {
    async fn wait_until(&self, condition: fn(&State) -> bool) {
        // Yield now and then, or a caller that never has to wait would starve other tasks.
        consume_budget().await;

        loop {
            let changed = self.changed.notified();
            if condition(&self.state.lock()) {
                return;
            }
            changed.await;
        }
    }
}

/// Lists a task as running until it is dropped, whether the task returns, panics or is aborted.
struct TaskGuard {
    shared: Arc<Shared>,
    id: u64,
}

impl TaskGuard {
    fn new(shared: &Arc<Shared>, name: String) -> Self {
        let mut state = shared.state.lock();
        let id = state.next_id;
        state.next_id += 1;
        state.running.insert(id, name);

        Self { shared: Arc::clone(shared), id }
    }
}

impl Drop for TaskGuard {
    fn drop(&mut self) {
        let mut state = self.shared.state.lock();
        let name = state.running.remove(&self.id);

        let is_first_panic = thread::panicking() && state.first_panic.is_none();
        if is_first_panic {
            state.first_panic = name;
        }
        let is_finished = state.is_stopping && state.running.is_empty();
        drop(state);

        if is_first_panic || is_finished {
            self.shared.changed.notify_waiters();
        }
    }
}
