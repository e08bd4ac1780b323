//! Infers which tasks hold one of tokio's locks.
//!
//! These locks do not report to the log, so their operations are recognized by their stack frames.
//! That does not tell two locks apart, and a holder is named only if there is a single candidate.

use crate::record::Stack;
use crate::source::Site;

/// What is known about each task's use of async locks.
#[derive(Debug)]
pub(super) struct AsyncLocks {
    tasks: Vec<Task>,
}

#[derive(Clone, Debug, Default)]
struct Task {
    /// The number of locks that the task has asked for and not released.
    requested: usize,
    /// Whether its last operation asked for a lock while a lock was held.
    is_queued: bool,
    /// The user's frames in its last operation. One call consists of several operations.
    user_frames: Stack,
}

impl Task {
    /// Returns whether the task holds a lock. A request that is still queued does not count.
    fn holds_lock(&self) -> bool {
        self.requested > usize::from(self.is_queued)
    }
}

impl AsyncLocks {
    pub(super) fn new(tasks: usize) -> Self {
        Self { tasks: vec![Task::default(); tasks] }
    }

    /// Updates a task's state from the operation that it performs at `site`.
    pub(super) fn observe(&mut self, task: usize, site: &Site, stack: &Stack) {
        let is_release = site.calls.iter().any(|call| call == "drop");
        let state = &mut self.tasks[task];
        let user_frames = &stack[site.depth..];
        // Count each lock or unlock call once, although it consists of several operations.
        if site.is_async_lock && state.user_frames != user_frames {
            state.requested =
                if is_release { state.requested.saturating_sub(1) } else { state.requested + 1 };
        }
        state.user_frames = user_frames.to_vec();

        // A task that asks for a lock is queued if any lock is held. Mark it as queued before
        // checking that, so that its own request does not count as a held lock.
        state.is_queued = site.is_async_lock && !is_release;
        if state.is_queued {
            let is_held = self.holders().next().is_some();
            self.tasks[task].is_queued = is_held;
        }
    }

    /// Returns the task that holds the lock for which `task` is queued.
    pub(super) fn holder(&self, task: usize) -> Option<usize> {
        if !self.tasks[task].is_queued {
            return None;
        }
        let others: Vec<usize> = self.holders().filter(|holder| *holder != task).collect();
        match others[..] {
            [] => self.holders().next(), // The task may be waiting for its own lock.
            [other] => Some(other),
            _ => None,
        }
    }

    fn holders(&self) -> impl Iterator<Item = usize> {
        (0..self.tasks.len()).filter(|task| self.tasks[*task].holds_lock())
    }
}
