//! Graceful shutdown built on channels.
//!
//! One channel broadcasts the stop signal. A second one carries no messages at all: every task
//! holds one of its receivers, so the channel closes when the last task ends. A third one
//! broadcasts the first panic.
//!
//! A channel can count its receivers but cannot tell who holds them. So this variant reports how
//! many tasks missed the timeout, but not their names.

use std::thread;
use std::time::Duration;

use tokio::select;
use tokio::sync::watch;
use tokio::task::coop::consume_budget;
use tokio::task::{self, JoinHandle};

use super::timeout::wait_at_most;

/// Tells tasks to stop and waits for them to end.
///
/// Clones share the same stop signal and the same set of tasks.
#[derive(Clone, Debug)]
pub struct Shutdown {
    stopping: watch::Sender<bool>,
    /// Has one receiver for each running task.
    running: watch::Sender<()>,
    /// Announces the name of the first task that panicked.
    first_panic: watch::Sender<Option<String>>,
}

impl Shutdown {
    /// Creates a `Shutdown` that has no tasks and is not stopping.
    pub fn new() -> Self {
        let (stopping, _) = watch::channel(false);
        let (running, _) = watch::channel(());
        let (first_panic, _) = watch::channel(None);
        Self { stopping, running, first_panic }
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
        let guard = TaskGuard {
            name: name.into(),
            first_panic: self.first_panic.clone(),
            _running: self.running.subscribe(),
        };
        // An aborted task drops its captures in the order of their first use: `work`, then `guard`.
        task::spawn(async move {
            work.await;
            drop(guard);
        })
    }

    /// Tells all tasks to stop, without waiting for them.
    pub fn stop(&self) {
        self.stopping.send_replace(true);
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
        *self.stopping.borrow()
    }

    /// Waits until [`stop`](Self::stop) has been called. The future does not borrow `self`.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub fn stopped(&self) -> impl Future<Output = ()> + Send + use<> {
        // The future holds a sender, so that dropping every `Shutdown` is not taken for a signal.
        let sender = self.stopping.clone();
        async move {
            let mut receiver = sender.subscribe();
            receiver.wait_for(|&stopping| stopping).await.expect("a sender is alive");
        }
    }

    /// Runs `work` to completion, or drops it and returns `None` when it is time to stop.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe if `work` is.
    pub async fn run<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        // Yield now and then, or a caller whose work never has to wait would starve other tasks.
        consume_budget().await;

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
        let mut receiver = self.first_panic.subscribe();
        let name = receiver.wait_for(Option::is_some).await.expect("a sender is alive").clone();
        name.expect("`wait_for` has checked it")
    }

    /// Tells all tasks to stop, and waits up to `timeout` for them to end.
    ///
    /// Returns the number of tasks that are still running. They are not aborted.
    ///
    /// # Cancel safety
    ///
    /// Cancelling this method only ends the wait. The tasks are told to stop when the future is
    /// first polled, so call [`stop`](Self::stop) yourself if it may be dropped before that.
    pub async fn finish(&self, timeout: Duration) -> usize {
        self.stop();
        wait_at_most(timeout, self.running.closed()).await;
        self.running.receiver_count()
    }
}

impl Default for Shutdown {
    fn default() -> Self {
        Self::new()
    }
}

/// Counts a task as running until it is dropped, whether the task returns, panics or is aborted.
struct TaskGuard {
    name: String,
    first_panic: watch::Sender<Option<String>>,
    _running: watch::Receiver<()>,
}

impl Drop for TaskGuard {
    fn drop(&mut self) {
        if !thread::panicking() {
            return;
        }
        self.first_panic.send_if_modified(|first_panic| {
            let is_first = first_panic.is_none();
            if is_first {
                *first_panic = Some(self.name.clone());
            }
            is_first
        });
    }
}
