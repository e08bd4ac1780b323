//! Chooses the next thread at every switch point of one run.
//!
//! A switch point is an operation, such as locking, before which another thread may run. The
//! `shuttle` crate, whose tasks are the threads, calls [`Scheduler::next_task`] at each of them.
//! Unless the run is over or the call concerns the [watchdog](tasks), that call is a step:
//! [`turns`] lists the candidates, and the scheduler picks the one that its [`Request`] asks for.
//! The resulting [`Run`] lists the choices that were not taken, which the search tries later.
//!
//! A step can also choose a value, such as the branch that `select!` polls first. A thread asks for
//! one with `turns::choose`. The candidates are then the numbers `0..count` instead of threads, and
//! the same thread continues. Both kinds of choice are planned, replayed and searched in the same
//! way, so the `to` of a [`Switch`] may be a value. Any value but 0 counts as a preemption.
//!
//! A scenario can exclude its setup from the search by wrapping it in [`calm`](calm::calm). While
//! that runs, the default thread is the only candidate.

use std::collections::BTreeMap;
use std::mem;
use std::ops::ControlFlow;
use std::time::Duration;

use shuttle::scheduler::{Task, TaskId};

use crate::encode::encode;
use crate::models::turns::{self, Candidates};
use crate::models::{self, calm};
use crate::plan::{ExtraPoints, Plan, Switch};
use crate::priorities::{Priorities, Rng};
use crate::record::{self, Action, Entry, Mode, Stack, State};
use crate::stopwatch;
use crate::tasks::{self, WATCHDOG};

/// Reading the stopwatch at every step would slow the search down.
const STEPS_PER_TIMEOUT_CHECK: usize = 1024;

/// The multiplier of the 64-bit FNV hash.
const FNV_PRIME: u64 = 0x0100_0000_01B3;

/// The settings that all runs of a search share. [`Config`](crate::search::Config) explains them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rules {
    pub(crate) is_adversarial: bool,
    pub(crate) timeout: Option<Duration>,
}

/// A run that a search asks for.
#[derive(Clone, Debug, Default)]
pub(crate) struct Request {
    pub(crate) plan: Plan,
    pub(crate) mode: Mode,
    /// Up to here the run must repeat an earlier one.
    pub(crate) prefix: Option<Prefix>,
    /// Asks for the branches after the prefix that have at most this number of preemptions.
    pub(crate) bound: Option<usize>,
}

/// The first steps of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Prefix {
    pub(crate) steps: usize,
    /// A hash of the candidates at all of these steps.
    fingerprint: u64,
}

/// A choice that a run could have made instead.
#[derive(Debug)]
pub(crate) struct Branch {
    pub(crate) prefix: Prefix,
    pub(crate) switch: Switch,
    /// The number of preemptions up to and including this choice.
    pub(crate) preemptions: usize,
}

/// The result of a run.
#[derive(Debug, Default)]
pub(crate) struct Run {
    pub(crate) ending: Ending,
    /// The switches that were really taken. This plan repeats the run.
    pub(crate) plan: Plan,
    pub(crate) preemptions: usize,
    /// The number of steps that chose among several ready threads, or among several values.
    pub(crate) choices: usize,
    /// The number of threads that were started, including the main thread.
    pub(crate) threads: usize,
    /// Whether the scheduler had several threads to consider outside of [`calm`](calm::calm).
    pub(crate) is_concurrent: bool,
    /// A hash of the candidates at all steps.
    pub(crate) fingerprint: u64,
    /// The extra switch points of the plan, and those that this run has turned out to need.
    pub(crate) extra_points: ExtraPoints,
    pub(crate) branches: Vec<Branch>,
    /// Whether a branch was left out because it exceeds the bound.
    pub(crate) exceeded_bound: bool,
    /// The threads that are blocked forever, if the run has failed because of that.
    pub(crate) deadlocked: Vec<usize>,
    /// The log and the names that threads were given are empty unless the run was recorded.
    pub(crate) log: Vec<Entry>,
    pub(crate) names: BTreeMap<usize, String>,
}

/// How a run has ended.
#[derive(Debug, Default, PartialEq)]
pub(crate) enum Ending {
    #[default]
    Passed,
    /// The scenario panicked or deadlocked, with this message.
    Failed(String),
    TimedOut,
    /// The run did not repeat its prefix. The stack shows where that was noticed.
    Diverged(Stack),
}

encode!(Prefix { steps, fingerprint });
encode!(Branch { prefix, switch, preemptions });
encode!(Run {
    ending,
    plan,
    preemptions,
    choices,
    threads,
    is_concurrent,
    fingerprint,
    extra_points,
    branches,
    exceeded_bound,
    deadlocked,
    log,
    names
});
encode!(enum Ending { Passed, Failed { 0: message }, TimedOut, Diverged { 0: stack } });

/// The state of a run in progress.
#[derive(Debug)]
pub(crate) struct Scheduler {
    request: Request,
    deadline: Option<Duration>,
    /// This is set if the schedule is random.
    priorities: Option<Priorities>,
    step: usize,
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
        models::reset(rules.is_adversarial, extra_points);
        request.plan.switches.sort_unstable();

        Self {
            deadline: rules.timeout.and_then(|timeout| stopwatch::now().checked_add(timeout)),
            priorities: request.plan.random.map(Priorities::new),
            request,
            step: 0,
            points: Vec::new(),
            candidates: Candidates::default(),
            rng: Rng::default(),
            run: Run { plan: Plan { extra_points, ..Plan::default() }, ..Run::default() },
        }
    }

    /// Ends the run. `failure` is the message of the panic that ended it.
    pub(crate) fn finish(self, failure: Option<String>) -> Run {
        let mut run = self.run;
        run.deadlocked = tasks::take_deadlocked();
        if run.ending == Ending::Passed {
            if self.request.prefix.is_some_and(|prefix| self.step < prefix.steps) {
                run.ending = Ending::Diverged(Stack::new());
            } else if !run.deadlocked.is_empty() {
                run.ending = Ending::Failed("deadlock".to_owned());
            } else if let Some(message) = failure {
                run.ending = Ending::Failed(message);
            }
        }
        run.extra_points = models::extra_points();
        run.log = record::take_log();
        run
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

        self.step += 1;
        if self.is_past_deadline() {
            self.run.ending = Ending::TimedOut;
            return None;
        }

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
            self.run.preemptions += 1;
        }
        if record::is_recording() {
            record_switch(tasks, current, next, is_preemption);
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

    fn is_past_deadline(&self) -> bool {
        self.step.is_multiple_of(STEPS_PER_TIMEOUT_CHECK)
            && self.deadline.is_some_and(|deadline| deadline <= stopwatch::now())
    }

    /// Makes a step in which `current` receives one of `count` values, and continues.
    fn choose_value(&mut self, count: usize, current: usize) -> Option<usize> {
        let candidates = Candidates::values(count);
        let value = self.choose(&candidates, current)?;
        self.run.preemptions += usize::from(candidates.is_preemption(value));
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
        let prefix = Prefix { steps: self.step, fingerprint: self.run.fingerprint };
        if self.has_diverged(prefix) {
            self.run.ending = Ending::Diverged(record::stack());
            return None;
        }
        // The branches within the requested prefix have been reported by an earlier run.
        if self.is_past_prefix() {
            self.add_branches(candidates, prefix, from, nth);
        }

        let to = self.pick(candidates, from, nth);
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
        self.request.prefix.is_none_or(|prefix| self.step > prefix.steps)
    }

    /// Picks a candidate: at random if the schedule is random, and otherwise as the plan says.
    fn pick(&mut self, candidates: &Candidates, from: usize, nth: usize) -> usize {
        match &mut self.priorities {
            None => self.planned_choice(candidates, from, nth),
            Some(priorities) if candidates.are_values => {
                priorities.choose_value(self.run.choices, candidates.options.len())
            }
            Some(priorities) => priorities.choose(
                self.run.choices,
                candidates.ready(),
                from,
                candidates.is_yielding,
            ),
        }
    }

    /// Counts a choice if it had alternatives, and adds it to the run's plan if not the default.
    fn record_choice(&mut self, candidates: &Candidates, choice: Switch) {
        if candidates.ready().len() > 1 {
            self.run.choices += 1;
        }
        if choice.to != candidates.default_choice() {
            self.run.plan.switches.push(choice);
        }
    }

    /// Returns the candidate that the plan names for this switch point, or else the default.
    fn planned_choice(&self, candidates: &Candidates, from: usize, nth: usize) -> usize {
        let switches = &self.request.plan.switches;
        match switches.binary_search_by_key(&(from, nth), |switch| (switch.from, switch.nth)) {
            Ok(index) if candidates.options.contains(&switches[index].to) => switches[index].to,
            _ => candidates.default_choice(),
        }
    }

    /// Reports each candidate except the default as a branch, if it stays within the bound.
    fn add_branches(&mut self, candidates: &Candidates, prefix: Prefix, from: usize, nth: usize) {
        let Some(bound) = self.request.bound else { return };
        for &to in &candidates.options[1..] {
            let preemptions = self.run.preemptions + usize::from(candidates.is_preemption(to));
            if preemptions <= bound {
                let switch = Switch { from, nth, to };
                self.run.branches.push(Branch { prefix, switch, preemptions });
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
fn record_switch(tasks: &[&Task], current: usize, next: usize, is_preemption: bool) {
    if calm::is_calm() {
        record::record_for(current, Action::Waits);
        return;
    }
    if is_preemption {
        let (thread, preemption) = turns::explain_preemption(current, next);
        record::record_for(thread, Action::Preemption(preemption));
    }
    let state = turns::state(tasks, current);
    record::record_for(current, Action::Stops { next, state });
}
