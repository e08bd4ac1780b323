//! Decides which threads may run next, and which of these choices count as a preemption.
//!
//! A step is one decision of the scheduler, which calls [`find_candidates`] and then [`resume`].
//! A search limits the number of preemptions in a run, and a choice that does not count towards
//! that limit is called free. There are three kinds of candidate, in this order:
//!
//! 1. The free ones: the current thread, or any ready thread if it has blocked or yields.
//! 2. The other ready threads.
//! 3. Threads that are not ready, but can wake early: by a timeout or by a spurious wakeup.
//!
//! A thread that waits with a timeout is not ready while others can run. [`sleepers`] keeps those.

mod candidates;
mod sleepers;

use std::cell::{Cell, RefCell};
use std::mem;
use std::time::Duration;

use shuttle::scheduler::Task;

use crate::record::{Action, Preemption, State, record};
use crate::run::Rules;
use crate::tasks;
pub(crate) use candidates::{Candidates, Point};
use sleepers::Sleepers;

/// Other threads may be busy for at least this long before a sleeper is released, because on real
/// threads even a short sleep outlasts a lot of work.
const MIN_SLEEPER_TIMEOUT: Duration = Duration::from_millis(100);

/// How long threads that could run may be delayed in one run, so that a timeout expires before they
/// continue. Adversarial rules set no such limit.
const MAX_DELAY: Duration = Duration::from_millis(1);

/// How much busy time a yield counts for.
const YIELD_TIME: Duration = Duration::from_micros(50);

/// How much busy time any other step counts for.
const STEP_TIME: Duration = Duration::from_micros(1);

/// Under adversarial rules only yields count, and a sleeper is released after this number of them.
const MAX_ADVERSARIAL_YIELDS: u32 = 8;

/// A sleep lasts this much longer than was asked, as on Linux. So threads that start equally long
/// sleeps a few ticks apart wake together, and can race.
const SLACK: Duration = Duration::from_micros(50);

/// The scheduling state of one thread.
#[derive(Clone, Default)]
struct ThreadState {
    /// The step in which the thread last ran. Steps are counted from 1.
    last_run_step: usize,
    /// The step in which it yielded, or 0 if it has run since.
    yield_step: usize,
    /// Whether it has continued after its last yield, although it was another thread's turn.
    is_out_of_turn: bool,
    /// Whether it was resumed only to check its condition, and must not advance the clock.
    only_checks: bool,
    /// Whether it keeps running until it blocks or yields. See [`set_preemptible`].
    is_protected: bool,
}

/// The scheduling state of one run.
#[derive(Default)]
struct Turns {
    is_adversarial: bool,
    /// How much of [`MAX_DELAY`] is left.
    delay_left: Duration,
    step: usize,
    /// Indexed by thread.
    threads: Vec<ThreadState>,
    /// The threads that can run in this step without time passing early, in ascending order.
    ready: Vec<usize>,
    sleepers: Sleepers,
    /// Whether [`end_run`] was called.
    is_over: bool,
    /// Whether this step comes from [`after_atomic`].
    is_after_atomic: bool,
    /// The number of values among which this step chooses, if it comes from [`choose`].
    value_count: Option<usize>,
    chosen_value: usize,
}

thread_local! {
    static TURNS: RefCell<Turns> = RefCell::default();
    /// The simulated time, which the [`clock`](super::clock) advances.
    pub(super) static NOW: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// Returns how much later than its deadline a sleep ends. Adversarial rules have an exact clock.
pub(super) const fn slack(is_adversarial: bool) -> Duration {
    if is_adversarial { Duration::ZERO } else { SLACK }
}

/// Returns the time that is left until `deadline`, without advancing the clock.
pub(super) fn time_until(deadline: Duration) -> Duration {
    deadline.saturating_sub(NOW.get())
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

/// Returns the number of steps that all threads have made in this run.
///
/// A step is an operation on a lock, a channel or an atomic, or a wait. Unlike a time, their number
/// is the same on every machine, so a test can assert what a call costs.
pub fn steps() -> usize {
    TURNS.with_borrow(|turns| turns.step)
}

/// Lets the scheduler switch to another thread. Threads never switch between two such points.
pub(super) fn switch_point() {
    if std::thread::panicking() {
        record(Action::Waits); // The scheduler will not see this stack.
    }
    // Shuttle does not sleep. Unlike its `yield_now`, this switches without counting as a yield.
    shuttle::thread::sleep(Duration::ZERO);
}

/// The switch point between an atomic operation and the plain memory accesses that follow it.
///
/// Only unsafe code and `Arc` can observe it, so the adversarial rules of `holds` leave it out.
pub(super) fn after_atomic() {
    let Some(thread) = tasks::current() else { return };
    let is_needed = TURNS.with_borrow_mut(|turns| {
        // The operation cannot have woken a thread, so the last step still tells if there are any.
        let has_rivals = turns.ready.len() > 1 || !turns.sleepers.is_empty();
        // A thread that has never run has no state. Its closure is dropped after the run has ended.
        let is_preemptible = turns.threads.get(thread).is_some_and(|state| !state.is_protected);
        turns.is_after_atomic = has_rivals && is_preemptible && !turns.is_adversarial;
        turns.is_after_atomic
    });
    if is_needed {
        switch_point();
    }
}

/// Allows or forbids preempting the current thread, and returns the previous setting.
pub(super) fn set_preemptible(is_preemptible: bool) -> bool {
    // The tasks of a run that was ended early are dropped outside of any thread.
    let Some(thread) = tasks::current() else { return true };
    TURNS.with_borrow_mut(|turns| {
        let Some(state) = turns.threads.get_mut(thread) else { return true };
        let was_preemptible = !state.is_protected;
        state.is_protected = !is_preemptible;
        was_preemptible
    })
}

/// Returns a number below `count` that is part of the schedule. Any but 0 counts as a preemption.
pub(super) fn choose(count: usize) -> usize {
    TURNS.with_borrow_mut(|turns| {
        turns.value_count = Some(count);
        turns.chosen_value = 0; // The scheduler is not asked while a run is being cleaned up.
    });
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

/// Makes the current thread a sleeper until it is resumed, and returns whether it may then advance
/// the clock. It may not if it was woken, or if another sleeper has yet to recheck its condition.
///
/// `time_left` is the time until the deadline. Unless the rules are adversarial, the other threads
/// may be busy for that long.
pub(super) fn wait(deadline: Option<Duration>, time_left: Duration) -> bool {
    let thread = tasks::me();
    TURNS.with_borrow_mut(|turns| {
        turns.threads[thread].only_checks = false;
        let timeout = if turns.is_adversarial {
            MIN_SLEEPER_TIMEOUT
        } else {
            MIN_SLEEPER_TIMEOUT.max(time_left)
        };
        turns.sleepers.add(thread, deadline, timeout, turns.step);
    });
    switch_point();
    TURNS.with_borrow(|turns| !turns.threads[thread].only_checks)
}

/// Records that the current thread has finished waiting. It may now change the conditions of the
/// sleepers, so they must recheck them.
pub(super) fn stop_checking() {
    TURNS.with_borrow_mut(|turns| turns.sleepers.make_all_recheck());
}

/// Makes a thread that waits with a timeout ready, so that it checks its condition.
pub(super) fn wake(thread: usize) {
    TURNS.with_borrow_mut(|turns| {
        if turns.sleepers.deadline_of(thread).is_some() {
            turns.sleepers.remove(thread);
            turns.threads[thread].only_checks = true;
        }
    });
}

pub(super) fn next_deadline() -> Option<Duration> {
    TURNS.with_borrow(|turns| turns.sleepers.next_deadline())
}

/// Releases the sleepers whose deadline has come.
pub(super) fn expire(now: Duration) {
    TURNS.with_borrow_mut(|turns| turns.sleepers.expire(now));
}

/// Returns for how many steps the oldest sleeper has been held back.
pub(crate) fn longest_sleep() -> usize {
    TURNS.with_borrow(|turns| turns.sleepers.first_step().map_or(0, |first| turns.step - first))
}

/// Ends the run at once, and leaves the other threads where they are.
pub(crate) fn end_run() {
    TURNS.with_borrow_mut(|turns| turns.is_over = true);
    switch_point();
}

pub(super) fn reset(rules: Rules) {
    let is_adversarial = rules.is_adversarial;
    TURNS.set(Turns { is_adversarial, delay_left: MAX_DELAY, ..Turns::default() });
}

pub(super) fn is_adversarial() -> bool {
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
        turns.collect_runnable(tasks);

        // Only a thread that could continue counts as yielding. Shuttle also reports a yield for
        // one that parks.
        let yielder = current.filter(|current| is_yielding && turns.ready.contains(current));
        candidates.point = match mem::take(&mut turns.is_after_atomic) {
            _ if yielder.is_some() => Point::Yield,
            true => Point::AfterAtomic,
            false => Point::Operation,
        };
        turns.sleepers.charge(turns.busy_time(yielder));
        turns.sleepers.hold_back(&mut turns.ready, slack(turns.is_adversarial));

        let Candidates { options: threads, free, ready, .. } = candidates;
        threads.clear();
        turns.add_free_choices(threads, current, yielder.is_some());
        *free = threads.len();
        *ready = threads.len();

        // A thread that cannot be preempted is the only candidate.
        let must_continue = current
            .is_some_and(|current| *threads == [current] && turns.threads[current].is_protected);
        if must_continue {
            return;
        }

        for thread in &turns.ready {
            if threads[..*free].binary_search(thread).is_err() {
                threads.push(*thread);
            }
        }
        *ready = threads.len();

        if turns.is_adversarial || !turns.sleepers.is_empty() {
            let all = tasks::threads(tasks).map(|(thread, _)| thread);
            threads.extend(all.filter(|thread| turns.can_wake_early(*thread)));
        }
    });
}

/// Ends a step by recording that `thread` was chosen to run.
pub(crate) fn resume(thread: usize, is_preemption: bool) {
    TURNS.with_borrow_mut(|turns| {
        let was_sleeping = turns.sleepers.contains(thread);
        if is_preemption && let Some(delay) = turns.delay_to_expire(thread) {
            turns.delay_left = turns.delay_left.saturating_sub(delay);
        }
        turns.sleepers.resume(thread);

        let state = &mut turns.threads[thread];
        if state.yield_step > 0 {
            state.is_out_of_turn = is_preemption;
        }
        state.last_run_step = turns.step;
        state.yield_step = 0;
        if was_sleeping {
            // It must not advance the clock while another sleeper can still run at the current
            // time, unless the schedule makes its timeout expire early.
            state.only_checks = turns.sleepers.any_can_run_now() && !is_preemption;
        }
    });
}

/// Says why it is a preemption to choose `next` at this `point`, and which thread it concerns.
pub(crate) fn explain_preemption(current: usize, next: usize, point: Point) -> (usize, Preemption) {
    TURNS.with_borrow(|turns| {
        if turns.sleepers.contains(next) {
            (next, Preemption::TimeoutExpires)
        } else if !turns.ready.contains(&next) {
            (next, Preemption::SpuriousWakeup)
        } else if point == Point::AfterAtomic {
            (current, Preemption::PreemptedAfterAtomic)
        } else if point == Point::Operation && turns.ready.contains(&current) {
            (current, Preemption::Preempted)
        } else {
            (next, Preemption::OutOfTurn)
        }
    })
}

/// Returns the state of a thread, for the log.
pub(crate) fn state(tasks: &[&Task], thread: usize) -> State {
    if TURNS.with_borrow(|turns| turns.sleepers.deadline_of(thread).is_some()) {
        State::WaitsWithTimeout
    } else if tasks.iter().any(|task| task.id() == tasks::id(thread) && task.runnable()) {
        State::Runnable
    } else {
        State::Blocked
    }
}

impl Turns {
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

    /// Returns how much of the sleepers' timeouts this step uses up.
    ///
    /// A thread that spins out of turn is not waiting for a sleeper, so its yields count as little
    /// as any other step.
    fn busy_time(&self, yielder: Option<usize>) -> Duration {
        match yielder {
            Some(_) if self.is_adversarial => MIN_SLEEPER_TIMEOUT / MAX_ADVERSARIAL_YIELDS,
            None if self.is_adversarial => Duration::ZERO,
            Some(thread) if !self.threads[thread].is_out_of_turn => YIELD_TIME,
            _ => STEP_TIME,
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

    /// Returns whether a preemption can resume a thread that is not ready.
    ///
    /// Adversarial rules allow any early timeout, and spurious wakeups. The others allow only a
    /// timeout that is so close that a real thread could be delayed until then.
    fn can_wake_early(&self, thread: usize) -> bool {
        if self.ready.contains(&thread) {
            return false;
        }
        match self.delay_to_expire(thread) {
            Some(delay) => self.is_adversarial || delay <= self.delay_left,
            None => self.is_adversarial && !self.sleepers.contains(thread),
        }
    }

    /// Returns how much time must pass for the timeout of `thread` to expire, if it has one.
    fn delay_to_expire(&self, thread: usize) -> Option<Duration> {
        let deadline = self.sleepers.deadline_of(thread)?;
        Some(time_until(deadline).max(slack(self.is_adversarial)))
    }
}
