//! Chooses the next thread at every switch point of one run.
//!
//! A switch point is an operation, such as locking, before which another thread may run. The
//! `shuttle` crate, whose tasks are the threads, calls [`Scheduler::next_task`] at each of them.
//! Unless the run is over or the call concerns the [watchdog](tasks), that call is a step:
//! [`turns`] lists the candidates, and the scheduler picks the one that its [`Request`] asks for.
//! The resulting [`Run`] lists the choices that were not taken, which the search tries later.
//!
//! A step can also choose a value, such as the waiter that `notify_one` wakes. A thread asks for
//! one with `turns::choose`. The candidates are then the numbers `0..count` instead of threads, and
//! the same thread continues. Both kinds of choice are planned, replayed and searched in the same
//! way, so the `to` of a [`Switch`] may be a value. Any value but 0 counts as a preemption.
//!
//! A scenario can exclude its setup from the search by wrapping it in [`calm`](calm::calm). While
//! that runs, the default thread is the only candidate.

mod fairness;

use std::mem;
use std::ops::ControlFlow;
use std::time::Instant;

use shuttle::scheduler::{Task, TaskId};

use crate::models::turns::{self, Candidates, Point};
use crate::models::{self, calm};
use crate::plan::{Plan, Switch};
use crate::priorities::{Priorities, Rng};
use crate::record::{self, Action, Stack, State};
use crate::run::{Branch, Ending, Prefix, Request, Rules, Run};
use crate::tasks::{self, WATCHDOG};
use fairness::Fairness;

/// Reading the real clock at every step would slow the search down.
const STEPS_PER_TIMEOUT_CHECK: usize = 1024;

/// Unless the rules are adversarial, a ready thread runs once it was passed over this often.
const TIME_SLICE: usize = 1_000;

/// The time slice of a complete plan. It matters only if the code has changed and now spins.
const ENDLESS_SLICE: usize = 1_000_000;

/// A run that has held a sleeper back for this many steps is waiting for it, and not in a livelock.
const LONG_SLEEP: usize = 100;

/// A trace shows the steps around at most this number of preemptions in a long run.
const MAX_FOCUSED_PREEMPTIONS: usize = 10;

/// The multiplier of the 64-bit FNV hash.
const FNV_PRIME: u64 = 0x0100_0000_01B3;

/// The state of a run in progress.
#[derive(Debug)]
pub(crate) struct Scheduler {
    request: Request,
    rules: Rules,
    deadline: Option<Instant>,
    /// This is set if the schedule is random.
    priorities: Option<Priorities>,
    fairness: Fairness,
    /// The last step before the first one with several candidates.
    setup_steps: usize,
    /// What the choices so far have cost, for the bound of a systematic search.
    cost: usize,
    /// How many switch points each thread has reached.
    points: Vec<usize>,
    /// The buffer that each step fills with its candidates.
    candidates: Candidates,
    /// The source of the scenario's random numbers, which are the same in every run.
    rng: Rng,
    run: Run,
}

impl Scheduler {
    /// Starts a run on the current OS thread.
    pub(crate) fn start(mut request: Request, rules: Rules) -> Self {
        record::set_mode(request.mode);
        let extra_points = request.plan.extra_points;
        models::reset(rules, extra_points);
        request.plan.switches.sort_unstable();

        Self {
            deadline: rules.timeout.and_then(|timeout| Instant::now().checked_add(timeout)),
            priorities: request.plan.random.map(|seed| Priorities::new(seed, rules)),
            request,
            rules,
            fairness: Fairness::default(),
            setup_steps: 0,
            cost: 0,
            points: Vec::new(),
            candidates: Candidates::default(),
            rng: Rng::default(),
            run: Run { plan: Plan { extra_points, ..Plan::default() }, ..Run::default() },
        }
    }

    /// Ends the run. `ending` says how, unless the scheduler has stopped it or seen a deadlock.
    pub(crate) fn finish(self, ending: Ending) -> Run {
        let mut run = self.run;
        run.deadlocked = tasks::take_deadlocked();
        if run.ending == Ending::Passed {
            let is_deadlock = !run.deadlocked.is_empty();
            run.ending = if is_deadlock { Ending::Failed("deadlock".to_owned()) } else { ending };
            // `holds` insists on determinism. Any other search reports a failure that it has seen.
            let is_too_short = self.request.prefix.is_some_and(|prefix| run.steps < prefix.steps);
            if is_too_short && (self.rules.is_adversarial || run.ending == Ending::Passed) {
                run.ending = Ending::Diverged(Stack::new());
            }
        }
        // A systematic search tries the cheapest schedules first, but time slices cost it nothing.
        run.is_minimal = self.priorities.is_none() && run.preemptions <= self.cost;
        run.extra_points = models::extra_points();
        run.log = record::take_log();
        run
    }

    /// Marks the run as failed, however it ends.
    pub(crate) fn fail(&mut self, message: String) {
        self.run.ending = Ending::Failed(message);
    }

    pub(crate) fn random_number(&mut self) -> u64 {
        self.rng.next()
    }

    /// Returns the task that runs next, or `None` to end the run. `tasks` are runnable or parked.
    pub(crate) fn next_task(
        &mut self,
        tasks: &[&Task],
        current: Option<TaskId>,
        is_yielding: bool,
    ) -> Option<TaskId> {
        self.observe(tasks);

        if turns::is_over() {
            return None;
        }
        if let ControlFlow::Break(next) = schedule_watchdog(tasks, current) {
            return next;
        }

        self.run.steps += 1;
        if !self.run.is_concurrent && self.run.choices == 0 {
            self.setup_steps = self.run.steps;
        }
        if let Some(ending) = self.check_limits() {
            self.run.ending = ending;
            return None;
        }
        record::focus_on(self.run.steps, &self.request.focus);

        let current = current.map(tasks::number);
        let value_count = turns::take_value_count();
        if let Some(count) = value_count
            && let Some(current) = current
        {
            return self.choose_value(count, current).map(tasks::id);
        }

        let mut candidates = mem::take(&mut self.candidates);
        turns::find_candidates(&mut candidates, tasks, current, is_yielding);
        if calm::is_calm() {
            candidates.keep_default();
        }
        candidates.starving = self.starving_thread(&candidates);
        let next = self.choose_thread(&candidates, tasks, current);
        self.candidates = candidates;
        next.map(tasks::id)
    }

    /// Makes a step that chooses the next thread. `current` is `None` in the first step of a run.
    fn choose_thread(
        &mut self,
        candidates: &Candidates,
        tasks: &[&Task],
        current: Option<usize>,
    ) -> Option<usize> {
        let Some(current) = current else {
            let first = candidates.default_choice();
            let is_preemption = false;
            turns::resume(first, is_preemption);
            return Some(first);
        };

        let next = self.choose(candidates, current)?;
        let is_preemption = candidates.is_preemption(next);
        if is_preemption {
            self.count_preemption();
        }
        // The line of an atomic operation is in the log already.
        let is_uneventful = candidates.point == Point::AfterAtomic && next == current;
        if record::is_recording() && !is_uneventful {
            record_switch(tasks, candidates, current, next);
        }
        turns::resume(next, is_preemption);
        Some(next)
    }

    /// Updates what the run knows about its threads: their number, their names, and if they overlap.
    fn observe(&mut self, tasks: &[&Task]) {
        let has_several_threads = tasks::threads(tasks).nth(1).is_some();
        self.run.is_concurrent |= has_several_threads && !calm::is_calm();

        // The tasks are sorted by their IDs.
        let last = tasks.last().map_or(0, |task| tasks::number(task.id()));
        if last >= self.run.threads {
            self.run.threads = last + 1;
            self.points.resize(self.run.threads, 0);
        }

        if record::is_recording() {
            for (thread, task) in tasks::threads(tasks) {
                if let Some(name) = task.name() {
                    self.run.names.insert(thread, name);
                }
            }
        }
    }

    /// Returns how the run ends, if it has taken too many steps or too long.
    fn check_limits(&self) -> Option<Ending> {
        let steps = self.run.steps - self.setup_steps;
        match self.rules.max_steps {
            // The verdict on a livelock must not depend on the speed of the machine.
            Some(limit) if steps <= limit => None,
            Some(limit) if turns::longest_sleep() <= LONG_SLEEP => {
                let message = format!("livelock: the test has not ended after {limit} steps");
                Some(Ending::Livelock(message))
            }
            _ => self.is_late().then_some(Ending::TimedOut),
        }
    }

    fn is_late(&self) -> bool {
        self.run.steps.is_multiple_of(STEPS_PER_TIMEOUT_CHECK)
            && self.deadline.is_some_and(|deadline| deadline <= Instant::now())
    }

    fn count_preemption(&mut self) {
        self.run.preemptions += 1;
        if self.run.preempted_at.len() < MAX_FOCUSED_PREEMPTIONS {
            self.run.preempted_at.push(self.run.steps);
            // A replay does not know its preemptions in advance.
            self.request.focus.push(self.run.steps);
            record::focus_on(self.run.steps, &self.request.focus);
        }
    }

    /// Makes a step in which `current` receives one of `count` values, and continues.
    fn choose_value(&mut self, count: usize, current: usize) -> Option<usize> {
        let candidates = Candidates::values(count);
        let value = self.choose(&candidates, current)?;
        if candidates.is_preemption(value) {
            self.count_preemption();
        }
        turns::set_chosen_value(value);
        // Log this like any other switch point. No other thread runs, so `next` is `current`.
        record::record_for(current, Action::Stops { next: current, state: State::Runnable });
        Some(current)
    }

    /// Chooses a thread or a value at the next switch point of thread `from`. Returns `None` if the
    /// run has diverged.
    fn choose(&mut self, candidates: &Candidates, from: usize) -> Option<usize> {
        let nth = self.points[from];
        self.points[from] += 1;

        self.run.fingerprint = extend_hash(self.run.fingerprint, &candidates.options);
        let prefix = Prefix { steps: self.run.steps, fingerprint: self.run.fingerprint };
        if self.has_diverged(prefix) {
            self.run.ending = Ending::Diverged(record::stack());
            return None;
        }
        // The branches within the requested prefix have been reported by an earlier run.
        if self.is_past_prefix() {
            self.add_branches(candidates, prefix, from, nth);
        }

        let to = self.pick(candidates, from, nth);
        self.cost += candidates.cost(to);
        self.record_choice(candidates, Switch { from, nth, to });
        Some(to)
    }

    /// Returns whether `actual` is as long as the requested prefix, but differs from it.
    fn has_diverged(&self, actual: Prefix) -> bool {
        self.request
            .prefix
            .is_some_and(|expected| actual.steps == expected.steps && actual != expected)
    }

    fn is_past_prefix(&self) -> bool {
        self.request.prefix.is_none_or(|prefix| self.run.steps > prefix.steps)
    }

    /// Returns the thread that should run now because its time slice has come, if there is one.
    fn starving_thread(&mut self, candidates: &Candidates) -> Option<usize> {
        let time_slice = match &self.priorities {
            _ if self.rules.is_adversarial => return None,
            _ if candidates.point == Point::AfterAtomic => return None,
            Some(priorities) if priorities.is_unfair(self.run.choices) => return None,
            None if self.request.is_complete => ENDLESS_SLICE,
            _ => TIME_SLICE,
        };
        self.fairness.starving(candidates.ready(), time_slice)
    }

    /// Picks a candidate: at random if the schedule is random, and otherwise as the plan says.
    fn pick(&mut self, candidates: &Candidates, from: usize, nth: usize) -> usize {
        if let Some(priorities) = &mut self.priorities {
            return priorities.choose(self.run.choices, candidates, from);
        }
        let switches = &self.request.plan.switches;
        match switches.binary_search_by_key(&(from, nth), |switch| (switch.from, switch.nth)) {
            Ok(index) if candidates.options.contains(&switches[index].to) => switches[index].to,
            _ => candidates.unplanned_choice(),
        }
    }

    /// Counts a choice if it had alternatives, and adds it to the run's plan if not the default.
    fn record_choice(&mut self, candidates: &Candidates, choice: Switch) {
        if candidates.ready().len() > 1 {
            self.run.choices += 1;
        }
        if candidates.point != Point::Value {
            self.fairness.count(candidates.ready(), choice.to);
        }
        if choice.to != candidates.default_choice() {
            self.run.plan.switches.push(choice);
        }
    }

    /// Reports each candidate that this run does not take as a branch, if it stays within the bound.
    fn add_branches(&mut self, candidates: &Candidates, prefix: Prefix, from: usize, nth: usize) {
        let Some(bound) = self.request.bound else { return };
        let taken = candidates.unplanned_choice();
        for &to in candidates.options.iter().filter(|option| **option != taken) {
            let cost = self.cost + candidates.cost(to);
            if cost <= bound {
                self.run.branches.push(Branch { prefix, switch: Switch { from, nth, to }, cost });
            } else {
                self.run.exceeded_bound = true;
            }
        }
    }
}

/// Handles the calls that concern the watchdog, an extra task that runs only to report a deadlock.
///
/// Breaks with the result for [`Scheduler::next_task`], or continues if this call is a step.
fn schedule_watchdog(tasks: &[&Task], current: Option<TaskId>) -> ControlFlow<Option<TaskId>> {
    let watchdog = TaskId::from(WATCHDOG);
    if current == Some(watchdog) {
        return ControlFlow::Break(None); // It has recorded the deadlock, which ends the run.
    }
    if current.is_some() && !tasks.iter().any(|task| task.id() == watchdog) {
        return ControlFlow::Break(current); // The main thread is starting the watchdog.
    }
    if !tasks::threads(tasks).any(|(_, task)| task.runnable()) {
        return ControlFlow::Break(Some(watchdog)); // No thread can run.
    }
    ControlFlow::Continue(())
}

/// Adds a list to a hash in the manner of FNV-1a. Std's hasher is too slow for every step.
fn extend_hash(hash: u64, options: &[usize]) -> u64 {
    let add = |hash: u64, number: &usize| (hash ^ *number as u64).wrapping_mul(FNV_PRIME);
    // No thread or value has this number, so it separates one list from the next.
    let hash = add(hash, &usize::MAX);
    options.iter().fold(hash, add)
}

/// Logs a step for the trace. Steps inside `calm` are logged only as waits, which a trace omits.
fn record_switch(tasks: &[&Task], candidates: &Candidates, current: usize, next: usize) {
    if calm::is_calm() {
        record::record_for(current, Action::Waits);
        return;
    }
    if candidates.is_preemption(next) {
        let (thread, preemption) = turns::explain_preemption(current, next, candidates.point);
        record::record_for(thread, Action::Preemption(preemption));
    }
    let state = turns::state(tasks, current);
    record::record_for(current, Action::Stops { next, state });
}
