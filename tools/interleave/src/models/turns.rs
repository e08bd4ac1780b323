//! Decides which threads may run next, and which of these choices count as a preemption.
//!
//! A step is one decision of the scheduler, which calls [`find_candidates`] and then [`resume`].
//! A search limits the number of preemptions in a run, and a choice that does not count towards
//! that limit is called free. Continuing the current thread is free, and so is switching when it
//! blocks or yields. Any other choice is a preemption.
//!
//! The `shuttle` crate, which runs the threads, knows only runnable and blocked ones. A thread that
//! waits with a timeout, or that lets the others run first, stays runnable for shuttle and is held
//! back here until no other can run. Such a thread is called a waiter.
//!
//! Adversarial rules, which `holds` uses, also allow spurious wakeups and early timeouts.

use std::cell::RefCell;
use std::time::Duration;

use shuttle::scheduler::Task;

use crate::record::{Action, Preemption, State, record};
use crate::tasks;

/// A waiter is released once other threads have been busy for this many microseconds, because they
/// may be spinning until it does something. [`Turns::busy_time`] says what a step counts for.
const MAX_BUSY_TIME: u128 = 100_000;

/// Under adversarial rules, a waiter is released after this number of yields.
const MAX_ADVERSARIAL_YIELDS: u128 = 8;

/// How many microseconds of busy time a yield counts for, unless the rules are adversarial.
const YIELD_TIME: u128 = 50;

/// How many microseconds of busy time any other step counts for, unless the rules are adversarial.
const STEP_TIME: u128 = 1;

/// Unless the rules are adversarial, a thread yields after this number of consecutive steps.
const TIME_SLICE: usize = 500;

/// A thread that shuttle considers runnable, but that waits for a deadline or for the others.
struct Waiter {
    thread: usize,
    /// The simulated time at which the wait ends, or `None` in [`until_others_wait`].
    deadline: Option<Duration>,
    /// Whether another thread has run since this one last checked its condition.
    must_recheck: bool,
    /// How many more microseconds the other threads may be busy before this one is released.
    busy_time_left: u128,
}

/// The order in which waiters are resumed when no other thread can run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// Its condition may have become true, so it checks that before any time passes.
    MustCheck,
    /// It is in [`until_others_wait`].
    BeforeTimePasses,
    /// It continues by advancing the clock to this time.
    Deadline(Duration),
}

impl Waiter {
    fn rank(&self) -> Rank {
        match self.deadline {
            Some(_) if self.must_recheck => Rank::MustCheck,
            Some(deadline) => Rank::Deadline(deadline),
            None => Rank::BeforeTimePasses,
        }
    }
}

/// The scheduling state of one thread.
#[derive(Clone, Default)]
struct ThreadState {
    /// The step in which the thread last ran. Steps are counted from 1.
    last_run_step: usize,
    /// The step in which it yielded, or 0 if it has run since.
    yield_step: usize,
    /// Whether it was resumed only to check its condition, and must not advance the clock.
    only_checks: bool,
    /// Whether it keeps running until it blocks or yields. See [`set_preemptible`].
    is_protected: bool,
}

/// The scheduling state of one run.
#[derive(Default)]
struct Turns {
    is_adversarial: bool,
    step: usize,
    /// Indexed by thread.
    threads: Vec<ThreadState>,
    /// The threads that can run in this step without time passing early, in ascending order.
    ready: Vec<usize>,
    /// The threads that are held back, starting with the one that has waited longest.
    waiters: Vec<Waiter>,
    /// The waiter that was resumed to check its condition. That changes nothing for the other
    /// waiters, so they need not recheck theirs.
    checking: Option<usize>,
    /// The number of steps since the last yield or change of thread.
    slice: usize,
    /// Whether [`end_run`] was called.
    is_over: bool,
    /// The number of values among which this step chooses, if it comes from [`choose`].
    value_count: Option<usize>,
    chosen_value: usize,
}

thread_local! {
    static TURNS: RefCell<Turns> = RefCell::default();
}

/// What a step chooses among: the threads that may run next, or the possible results of `choose`.
#[derive(Debug, Default)]
pub(crate) struct Candidates {
    /// The first is the default. The free choices come before the preemptions, and the ready threads
    /// before those that need a spurious wakeup or an early timeout.
    pub(crate) options: Vec<usize>,
    /// How many of `options` can be chosen without a preemption.
    free: usize,
    /// How many of `options` are ready.
    ready: usize,
    /// Whether the current thread could continue, but lets the others run first.
    pub(crate) is_yielding: bool,
    /// Whether `options` holds values instead of threads.
    pub(crate) are_values: bool,
}

impl Candidates {
    /// Returns the candidates of a step that chooses a value instead of a thread.
    pub(crate) fn values(count: usize) -> Self {
        Self {
            options: (0..count).collect(),
            free: 1,
            ready: count,
            is_yielding: false,
            are_values: true,
        }
    }

    pub(crate) fn default_choice(&self) -> usize {
        self.options[0]
    }

    pub(crate) fn is_preemption(&self, choice: usize) -> bool {
        !self.options[..self.free].contains(&choice)
    }

    pub(crate) fn ready(&self) -> &[usize] {
        &self.options[..self.ready]
    }

    /// Removes all candidates but the default.
    pub(crate) fn keep_default(&mut self) {
        self.options.truncate(1);
        self.free = 1;
        self.ready = 1;
    }
}

/// Lets the other threads run until each of them has ended or is blocked.
///
/// This is not a preemption, so a scenario that starts with "the other thread is already waiting"
/// keeps its whole bound for what follows.
///
/// ```
/// use interleave::{sync::mpsc, thread};
///
/// interleave::holds(0, || {
///     let (sender, receiver) = mpsc::channel::<u32>();
///     let other = thread::spawn(move || receiver.recv());
///     interleave::until_others_wait();
///     drop(sender); // The other thread is in `recv` now.
///     assert!(other.join().unwrap().is_err());
/// });
/// ```
pub fn until_others_wait() {
    wait(None, Duration::ZERO);
    stop_checking();
}

/// Lets the scheduler switch to another thread. Threads never switch between two such points.
pub(crate) fn switch_point() {
    if std::thread::panicking() {
        record(Action::Waits); // The scheduler will not see this stack.
    }
    // Shuttle does not sleep. Unlike its `yield_now`, this switches without counting as a yield.
    shuttle::thread::sleep(Duration::ZERO);
}

/// Allows or forbids preempting the current thread, and returns the previous setting.
#[cfg(feature = "command")]
pub(crate) fn set_preemptible(is_preemptible: bool) -> bool {
    // The tasks of a run that was ended early are dropped outside of any thread.
    let Some(thread) = tasks::current() else { return true };
    TURNS.with_borrow_mut(|turns| {
        let state = &mut turns.threads[thread];
        let was_preemptible = !state.is_protected;
        state.is_protected = !is_preemptible;
        was_preemptible
    })
}

/// Returns a number below `count` that is part of the schedule. Any but 0 counts as a preemption.
#[cfg(feature = "command")]
pub(crate) fn choose(count: usize) -> usize {
    TURNS.with_borrow_mut(|turns| turns.value_count = Some(count));
    switch_point();
    TURNS.with_borrow(|turns| turns.chosen_value)
}

/// Returns the `count` of the call to `choose` that has caused this step, if there is one.
pub(crate) fn take_value_count() -> Option<usize> {
    TURNS.with_borrow_mut(|turns| turns.value_count.take())
}

pub(crate) fn set_chosen_value(value: usize) {
    TURNS.with_borrow_mut(|turns| turns.chosen_value = value);
}

/// Makes the current thread a waiter until it is resumed, and returns whether it may then advance
/// the clock. It may not if it was woken, or if another waiter has yet to recheck its condition.
///
/// `time_left` is the time until the deadline. Unless the rules are adversarial, the other threads
/// may be busy for at least that long before this one is released, because tests that were written
/// for real threads expect a long timeout to outlast a lot of work.
pub(super) fn wait(deadline: Option<Duration>, time_left: Duration) -> bool {
    let thread = tasks::me();
    TURNS.with_borrow_mut(|turns| {
        turns.threads[thread].only_checks = false;
        let time_left = if turns.is_adversarial { 0 } else { time_left.as_micros() };
        let busy_time_left = MAX_BUSY_TIME.max(time_left);
        turns.waiters.push(Waiter { thread, deadline, must_recheck: false, busy_time_left });
    });
    switch_point();
    TURNS.with_borrow(|turns| !turns.threads[thread].only_checks)
}

/// Records that the current thread has finished waiting. It may now change the conditions of the
/// other waiters, so they must recheck them.
pub(super) fn stop_checking() {
    TURNS.with_borrow_mut(Turns::make_waiters_recheck);
}

/// Makes a thread that waits with a timeout ready, so that it checks its condition.
pub(crate) fn wake(thread: usize) {
    TURNS.with_borrow_mut(|turns| {
        if turns.waits_with_timeout(thread) {
            turns.waiters.retain(|waiter| waiter.thread != thread);
            turns.threads[thread].only_checks = true;
        }
    });
}

pub(super) fn next_deadline() -> Option<Duration> {
    TURNS.with_borrow(|turns| turns.waiters.iter().filter_map(|waiter| waiter.deadline).min())
}

/// Releases the waiters whose deadline has come.
pub(super) fn expire(now: Duration) {
    TURNS.with_borrow_mut(|turns| {
        turns.waiters.retain(|waiter| waiter.deadline.is_none_or(|deadline| now < deadline));
    });
}

/// Ends the run at once, and leaves the other threads where they are.
pub(crate) fn end_run() {
    TURNS.with_borrow_mut(|turns| turns.is_over = true);
    switch_point();
}

pub(super) fn reset(is_adversarial: bool) {
    TURNS.set(Turns { is_adversarial, ..Turns::default() });
}

pub(crate) fn is_adversarial() -> bool {
    TURNS.with_borrow(|turns| turns.is_adversarial)
}

pub(crate) fn is_over() -> bool {
    TURNS.with_borrow(|turns| turns.is_over)
}

/// Starts a step, and fills `candidates` with the threads that may run next.
///
/// `tasks` are the tasks that are runnable or parked.
pub(crate) fn find_candidates(
    candidates: &mut Candidates,
    tasks: &[&Task],
    current: Option<usize>,
    is_yielding: bool,
) {
    TURNS.with_borrow_mut(|turns| {
        turns.step += 1;
        turns.slice += 1;
        turns.collect_runnable(tasks);

        // Only a thread that could continue counts as yielding. Shuttle also reports a yield for
        // one that parks.
        let can_continue = current.is_some_and(|current| turns.ready.contains(&current));
        let is_slice_over = !turns.is_adversarial && turns.slice > TIME_SLICE;
        candidates.is_yielding = can_continue && (is_yielding || is_slice_over);
        if candidates.is_yielding {
            turns.slice = 0;
        }
        turns.release_overdue_waiters(candidates.is_yielding);
        turns.hold_back_waiters();

        let Candidates { options: threads, free, ready, is_yielding, .. } = candidates;
        threads.clear();
        turns.add_free_choices(threads, current, *is_yielding);
        *free = threads.len();
        *ready = threads.len();

        // A thread that cannot be preempted is the only candidate.
        let must_continue = current
            .is_some_and(|current| *threads == [current] && turns.threads[current].is_protected);
        if must_continue {
            return;
        }

        // Choosing any other ready thread is a preemption.
        for thread in &turns.ready {
            if threads[..*free].binary_search(thread).is_err() {
                threads.push(*thread);
            }
        }
        *ready = threads.len();

        // So is a spurious wakeup or an early timeout, which only adversarial rules allow.
        if turns.is_adversarial {
            let all = tasks::threads(tasks).map(|(thread, _)| thread);
            threads.extend(all.filter(|thread| turns.can_wake_early(*thread)));
        }
    });
}

/// Ends a step by recording that `thread` was chosen to run.
pub(crate) fn resume(thread: usize, is_preemption: bool) {
    TURNS.with_borrow_mut(|turns| {
        let ran_in_previous_step = turns.threads[thread].last_run_step + 1 == turns.step;
        if !ran_in_previous_step {
            turns.slice = 0;
        }
        turns.threads[thread].last_run_step = turns.step;
        turns.threads[thread].yield_step = 0;

        if turns.waiter(thread).is_some() {
            turns.waiters.retain(|waiter| waiter.thread != thread);
            turns.checking = Some(thread);
            // It must not advance the clock while another waiter can still run at the current time,
            // unless the schedule makes its timeout expire early.
            let others_go_first =
                turns.waiters.iter().any(|waiter| waiter.rank() <= Rank::BeforeTimePasses);
            turns.threads[thread].only_checks = others_go_first && !is_preemption;
        } else if turns.checking != Some(thread) {
            turns.make_waiters_recheck();
        }
    });
}

/// Says why it is a preemption to choose `next` in this step, and which thread it concerns.
pub(crate) fn explain_preemption(current: usize, next: usize) -> (usize, Preemption) {
    TURNS.with_borrow(|turns| {
        if turns.waiter(next).is_some() {
            (next, Preemption::TimeoutExpires)
        } else if !turns.ready.contains(&next) {
            (next, Preemption::SpuriousWakeup)
        } else if turns.ready.contains(&current) && turns.threads[current].yield_step < turns.step {
            (current, Preemption::Preempted)
        } else {
            (next, Preemption::OutOfTurn)
        }
    })
}

/// Returns the state of a thread, for the log.
pub(crate) fn state(tasks: &[&Task], thread: usize) -> State {
    if TURNS.with_borrow(|turns| turns.waits_with_timeout(thread)) {
        State::WaitsWithTimeout
    } else if tasks.iter().any(|task| task.id() == tasks::id(thread) && task.runnable()) {
        State::Runnable
    } else {
        State::Blocked
    }
}

impl Turns {
    fn waiter(&self, thread: usize) -> Option<&Waiter> {
        self.waiters.iter().find(|waiter| waiter.thread == thread)
    }

    fn waits_with_timeout(&self, thread: usize) -> bool {
        self.waiter(thread).is_some_and(|waiter| waiter.deadline.is_some())
    }

    /// Returns whether a spurious wakeup or an early timeout could resume a thread that is not ready.
    fn can_wake_early(&self, thread: usize) -> bool {
        !self.ready.contains(&thread)
            && self.waiter(thread).is_none_or(|waiter| waiter.deadline.is_some())
    }

    /// Fills `ready` with the threads that shuttle can run, and adds the state of any new thread.
    fn collect_runnable(&mut self, tasks: &[&Task]) {
        self.ready.clear();
        for (thread, task) in tasks::threads(tasks) {
            if thread >= self.threads.len() {
                self.threads.resize(thread + 1, ThreadState::default());
            }
            if task.runnable() {
                self.ready.push(thread);
            }
        }
    }

    fn make_waiters_recheck(&mut self) {
        self.checking = None;
        for waiter in &mut self.waiters {
            waiter.must_recheck = true;
        }
    }

    /// Returns how many microseconds of busy time the current step counts for.
    ///
    /// Adversarial rules release a waiter after a few yields. Otherwise it takes much longer,
    /// because tests expect a sleep to outlast a lot of work.
    fn busy_time(&self, is_yielding: bool) -> u128 {
        match (self.is_adversarial, is_yielding) {
            (true, true) => MAX_BUSY_TIME / MAX_ADVERSARIAL_YIELDS,
            (true, false) => 0,
            (false, true) => YIELD_TIME,
            (false, false) => STEP_TIME,
        }
    }

    /// Charges this step's busy time to every waiter, and releases those that have none left.
    fn release_overdue_waiters(&mut self, is_yielding: bool) {
        let busy_time = self.busy_time(is_yielding);
        for waiter in &mut self.waiters {
            waiter.busy_time_left = waiter.busy_time_left.saturating_sub(busy_time);
        }
        self.waiters.retain(|waiter| waiter.busy_time_left > 0);
    }

    /// Removes the waiters from `ready`. If that leaves no thread, the next waiter stays, together
    /// with all that have the same deadline.
    fn hold_back_waiters(&mut self) {
        let Some(next) = self.waiters.iter().min_by_key(|waiter| waiter.rank()) else { return };
        let rank = |thread: usize| {
            self.waiters.iter().find(|waiter| waiter.thread == thread).map(Waiter::rank)
        };
        if self.ready.iter().any(|thread| rank(*thread).is_none()) {
            self.ready.retain(|thread| rank(*thread).is_none());
        } else if let Rank::Deadline(_) = next.rank() {
            self.ready.retain(|thread| rank(*thread) == Some(next.rank()));
        } else {
            self.ready.retain(|thread| *thread == next.thread);
        }
    }

    /// Adds the choices that are not a preemption: the current thread if it can continue, or else
    /// all ready threads except those that have yielded to one that has not run since.
    fn add_free_choices(
        &mut self,
        choices: &mut Vec<usize>,
        current: Option<usize>,
        is_yielding: bool,
    ) {
        if let Some(current) = current.filter(|current| self.ready.contains(current)) {
            if !is_yielding {
                choices.push(current);
                return;
            }
            self.threads[current].yield_step = self.step;
        }

        // A thread that has yielded may run again once every other ready thread has run.
        let may_run = |thread: &usize| {
            let yield_step = self.threads[*thread].yield_step;
            let has_run =
                |other: &usize| other == thread || self.threads[*other].last_run_step >= yield_step;
            yield_step == 0 || self.ready.iter().all(has_run)
        };
        choices.extend(self.ready.iter().copied().filter(may_run));
    }
}
