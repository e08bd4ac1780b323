//! Waits for conditions that involve the state of several threads.

use std::thread;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

/// How long a test waits for something that must happen.
pub(crate) const TIMEOUT: Duration = Duration::from_mins(1);

/// Not every change is announced, so conditions are also checked at this interval.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Announces that something has happened, such as the delivery of a message.
#[derive(Default)]
pub(crate) struct Events {
    count: Mutex<u64>,
    changed: Condvar,
}

impl Events {
    pub(crate) fn notify(&self) {
        *self.count.lock() += 1;
        self.changed.notify_all();
    }

    /// Calls `find` after each event, until it returns a value or the timeout expires.
    pub(crate) fn poll<T>(
        &self,
        timeout: Duration,
        mut find: impl FnMut() -> Option<T>,
    ) -> Option<T> {
        let deadline = Instant::now() + timeout;
        loop {
            let count_before = *self.count.lock();
            let found = find();
            let remaining = deadline.saturating_duration_since(Instant::now());
            if found.is_some() || remaining.is_zero() {
                return found;
            }
            let mut count = self.count.lock();
            if *count == count_before {
                self.changed.wait_for(&mut count, remaining.min(POLL_INTERVAL));
            }
        }
    }

    /// Blocks until the condition is true, and panics if that takes longer than [`TIMEOUT`].
    #[track_caller]
    pub(crate) fn wait_until(&self, description: &str, mut condition: impl FnMut() -> bool) {
        let found = self.poll(TIMEOUT, || condition().then_some(()));
        assert!(found.is_some(), "timed out before {description}");
    }

    /// Returns whether the condition stays false for the whole duration.
    pub(crate) fn never(&self, duration: Duration, mut condition: impl FnMut() -> bool) -> bool {
        self.poll(duration, || condition().then_some(())).is_none()
    }
}

#[expect(clippy::disallowed_methods, reason = "the nodes run in real time, and must be given some")]
pub(crate) fn let_run(duration: Duration) {
    thread::sleep(duration);
}
