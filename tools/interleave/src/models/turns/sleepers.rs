//! The threads that wait for time to pass, or for the other threads to block.
//!
//! The `shuttle` crate, which runs the threads, knows only runnable and blocked ones. So such a
//! *sleeper* stays runnable for shuttle, and is held back here until no other thread can run. The
//! others may also be spinning until the sleeper does something, so each sleeper has a timeout,
//! towards which every step of theirs counts a little.

use std::time::Duration;

#[derive(Default)]
pub(super) struct Sleepers {
    /// The one that has waited longest comes first.
    list: Vec<Sleeper>,
    /// The sleeper that was resumed to check its condition. That changes nothing for the others, so
    /// they need not recheck theirs.
    checking: Option<usize>,
}

struct Sleeper {
    thread: usize,
    /// The simulated time at which the wait ends, or `None` if it waits for the others to block.
    deadline: Option<Duration>,
    /// Whether another thread has run since this one last checked its condition.
    must_recheck: bool,
    /// How much longer the other threads may be busy before this one is released.
    timeout: Duration,
    /// The step in which it began to wait.
    first_step: usize,
}

/// The order in which sleepers are resumed when no other thread can run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// Its condition may have become true, so it checks that before any time passes.
    MustCheck,
    /// It waits for the others to block.
    BeforeTimePasses,
    /// It continues by advancing the clock to this time.
    Deadline(Duration),
}

impl Sleeper {
    fn rank(&self) -> Rank {
        match self.deadline {
            Some(_) if self.must_recheck => Rank::MustCheck,
            Some(deadline) => Rank::Deadline(deadline),
            None => Rank::BeforeTimePasses,
        }
    }
}

impl Sleepers {
    pub(super) fn add(
        &mut self,
        thread: usize,
        deadline: Option<Duration>,
        timeout: Duration,
        first_step: usize,
    ) {
        self.list.push(Sleeper { thread, deadline, must_recheck: false, timeout, first_step });
    }

    pub(super) fn remove(&mut self, thread: usize) {
        self.list.retain(|sleeper| sleeper.thread != thread);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    pub(super) fn contains(&self, thread: usize) -> bool {
        self.find(thread).is_some()
    }

    pub(super) fn deadline_of(&self, thread: usize) -> Option<Duration> {
        self.find(thread)?.deadline
    }

    pub(super) fn next_deadline(&self) -> Option<Duration> {
        self.list.iter().filter_map(|sleeper| sleeper.deadline).min()
    }

    /// Returns the step in which the oldest sleeper began to wait.
    pub(super) fn first_step(&self) -> Option<usize> {
        self.list.first().map(|sleeper| sleeper.first_step)
    }

    /// Returns whether one of them can still run at the current time, so that no time may pass yet.
    pub(super) fn any_can_run_now(&self) -> bool {
        self.list.iter().any(|sleeper| sleeper.rank() <= Rank::BeforeTimePasses)
    }

    /// Releases those whose deadline has come.
    pub(super) fn expire(&mut self, now: Duration) {
        self.list.retain(|sleeper| sleeper.deadline.is_none_or(|deadline| now < deadline));
    }

    /// Charges the time for which other threads were busy, and releases those that time out.
    pub(super) fn charge(&mut self, busy_time: Duration) {
        for sleeper in &mut self.list {
            sleeper.timeout = sleeper.timeout.saturating_sub(busy_time);
        }
        self.list.retain(|sleeper| !sleeper.timeout.is_zero());
    }

    /// Records that `thread` runs. Unless it only checks its own condition, it may change theirs.
    pub(super) fn resume(&mut self, thread: usize) {
        if self.contains(thread) {
            self.remove(thread);
            self.checking = Some(thread);
        } else if self.checking != Some(thread) {
            self.make_all_recheck();
        }
    }

    pub(super) fn make_all_recheck(&mut self) {
        self.checking = None;
        for sleeper in &mut self.list {
            sleeper.must_recheck = true;
        }
    }

    /// Removes the sleepers from `ready`. If that leaves no thread, the next sleeper stays, together
    /// with all whose deadlines are at most `slack` later.
    pub(super) fn hold_back(&self, ready: &mut Vec<usize>, slack: Duration) {
        let Some(next) = self.list.iter().min_by_key(|sleeper| sleeper.rank()) else { return };
        let rank = |thread: usize| self.find(thread).map(Sleeper::rank);
        if ready.iter().any(|thread| rank(*thread).is_none()) {
            ready.retain(|thread| rank(*thread).is_none());
        } else if let Rank::Deadline(deadline) = next.rank() {
            let latest = Rank::Deadline(deadline.saturating_add(slack));
            ready.retain(|thread| rank(*thread) <= Some(latest));
        } else {
            ready.retain(|thread| *thread == next.thread);
        }
    }

    fn find(&self, thread: usize) -> Option<&Sleeper> {
        self.list.iter().find(|sleeper| sleeper.thread == thread)
    }
}
