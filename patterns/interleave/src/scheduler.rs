//! Chooses the next thread at every switch point of one run.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::{Duration, Instant};

use borsh::{BorshDeserialize, BorshSerialize};
use shuttle::scheduler::Task;

use crate::models::turns::{self, Candidates};
use crate::models::{self, calm, locks};
use crate::plan::{Plan, Switch};
use crate::priorities::{Priorities, Rng};
use crate::record::{self, Action, Entry, Mode, Stack, State};

/// Reading the real clock at every step would slow the search down.
const STEPS_PER_TIMEOUT_CHECK: usize = 256;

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
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub(crate) struct Prefix {
    pub(crate) steps: usize,
    /// A hash of the candidates at all of these steps.
    fingerprint: u64,
}

/// A choice that a run could have made instead.
#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub(crate) struct Branch {
    pub(crate) prefix: Prefix,
    pub(crate) switch: Switch,
    /// The number of preemptions up to and including this choice.
    pub(crate) preemptions: usize,
}

/// The result of a run.
#[derive(Debug, Default, BorshSerialize, BorshDeserialize)]
pub(crate) struct Run {
    pub(crate) ending: Ending,
    /// The switches that were really taken. This plan repeats the run.
    pub(crate) plan: Plan,
    pub(crate) preemptions: usize,
    /// The number of steps at which several threads were ready.
    pub(crate) choices: usize,
    /// The number of threads that were started, including the main thread.
    pub(crate) threads: usize,
    /// Whether the scheduler had several threads to consider outside of `calm`.
    pub(crate) is_concurrent: bool,
    /// A hash of the candidates at all steps.
    pub(crate) fingerprint: u64,
    pub(crate) has_tried_lock: bool,
    pub(crate) branches: Vec<Branch>,
    /// Whether a branch was left out because it exceeds the bound.
    pub(crate) is_bounded: bool,
    /// The log and the names that threads were given are empty unless the run was recorded.
    pub(crate) log: Vec<Entry>,
    pub(crate) names: BTreeMap<usize, String>,
}

#[derive(Debug, Default, PartialEq, BorshSerialize, BorshDeserialize)]
pub(crate) enum Ending {
    #[default]
    Passed,
    Failed(String),
    TimedOut,
    /// The run did not repeat its prefix. The stack shows where that was noticed.
    Diverged(Stack),
}

#[derive(Debug)]
pub(crate) struct Scheduler {
    request: Request,
    deadline: Option<Instant>,
    priorities: Option<Priorities>,
    step: usize,
    /// How many switch points each thread has reached.
    points: Vec<usize>,
    hasher: DefaultHasher,
    /// The source of the scenario's random numbers, which are the same in every run.
    rng: Rng,
    run: Run,
}

impl Scheduler {
    /// Starts a run on the current OS thread.
    pub(crate) fn start(mut request: Request, rules: Rules) -> Self {
        record::set_mode(request.mode);
        let preempts_unlock = request.plan.preempts_unlock;
        models::reset(rules.is_adversarial, preempts_unlock);
        request.plan.switches.sort_unstable();
        Self {
            deadline: rules.timeout.and_then(|timeout| Instant::now().checked_add(timeout)),
            priorities: request.plan.random.map(Priorities::new),
            request,
            step: 0,
            points: Vec::new(),
            hasher: DefaultHasher::new(),
            rng: Rng::default(),
            run: Run { plan: Plan { preempts_unlock, ..Plan::default() }, ..Run::default() },
        }
    }

    /// Ends the run. `failure` is the message of the panic that ended it.
    pub(crate) fn finish(self, failure: Option<String>) -> Run {
        let mut run = self.run;
        if run.ending == Ending::Passed {
            if self.request.prefix.is_some_and(|prefix| self.step < prefix.steps) {
                run.ending = Ending::Diverged(Stack::new());
            } else if let Some(message) = failure {
                run.ending = Ending::Failed(message);
            }
        }
        run.fingerprint = self.hasher.finish();
        run.has_tried_lock = locks::preempts_unlock();
        run.log = record::take_log();
        run
    }

    pub(crate) fn random_number(&mut self) -> u64 {
        self.rng.next()
    }

    /// Returns the thread that runs next, or `None` to end the run.
    pub(crate) fn next(
        &mut self,
        tasks: &[&Task],
        current: Option<usize>,
        is_yielding: bool,
    ) -> Option<usize> {
        self.observe(tasks);
        if turns::is_over() {
            return None;
        }
        self.step += 1;
        if self.is_past_deadline() {
            self.run.ending = Ending::TimedOut;
            return None;
        }
        if let Some((count, current)) = turns::take_values().zip(current) {
            return self.choose_value(count, current);
        }
        let mut candidates = turns::candidates(tasks, current, is_yielding);
        if calm::is_calm() {
            candidates.keep_default();
        }
        let Some(current) = current else {
            turns::resume(candidates.threads[0], false);
            return Some(candidates.threads[0]);
        };

        let next = self.choose(&candidates, current)?;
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

    fn observe(&mut self, tasks: &[&Task]) {
        self.run.is_concurrent |= tasks.len() > 1 && !calm::is_calm();
        for task in tasks {
            let thread = usize::from(task.id());
            self.run.threads = self.run.threads.max(thread + 1);
            if record::is_recording()
                && let Some(name) = task.name()
            {
                self.run.names.insert(thread, name);
            }
        }
        self.points.resize(self.run.threads, 0);
    }

    fn is_past_deadline(&self) -> bool {
        self.step.is_multiple_of(STEPS_PER_TIMEOUT_CHECK)
            && self.deadline.is_some_and(|deadline| deadline <= Instant::now())
    }

    /// Makes a step in which `current` receives one of `count` values, and continues.
    fn choose_value(&mut self, count: usize, current: usize) -> Option<usize> {
        let candidates = Candidates::values(count);
        let value = self.choose(&candidates, current)?;
        self.run.preemptions += usize::from(candidates.is_preemption(value));
        turns::set_chosen_value(value);
        record::record_for(current, Action::Stops { next: current, state: State::Runnable });
        Some(current)
    }

    /// Picks one of the candidates according to the plan. Returns `None` if the run has diverged.
    fn choose(&mut self, candidates: &Candidates, from: usize) -> Option<usize> {
        let nth = self.points[from];
        self.points[from] += 1;

        candidates.threads.hash(&mut self.hasher);
        let prefix = Prefix { steps: self.step, fingerprint: self.hasher.finish() };
        match self.request.prefix {
            Some(expected) if self.step < expected.steps => {}
            Some(expected) if self.step == expected.steps => {
                if prefix != expected {
                    self.run.ending = Ending::Diverged(record::stack());
                    return None;
                }
            }
            _ => self.add_branches(candidates, prefix, from, nth),
        }

        let default = candidates.threads[0];
        let to = if let Some(priorities) = &mut self.priorities {
            if candidates.are_values {
                priorities.choose_value(candidates.threads.len())
            } else {
                priorities.choose(
                    self.run.choices,
                    candidates.ready(),
                    from,
                    candidates.is_yielding,
                )
            }
        } else {
            let switches = &self.request.plan.switches;
            let found = switches.binary_search_by_key(&(from, nth), |at| (at.from, at.nth));
            let planned = found.ok().map(|index| switches[index].to);
            planned.filter(|to| candidates.threads.contains(to)).unwrap_or(default)
        };
        if candidates.ready().len() > 1 {
            self.run.choices += 1;
        }
        if to != default {
            self.run.plan.switches.push(Switch { from, nth, to });
        }
        Some(to)
    }

    fn add_branches(&mut self, candidates: &Candidates, prefix: Prefix, from: usize, nth: usize) {
        let Some(bound) = self.request.bound else { return };
        for &to in &candidates.threads[1..] {
            let preemptions = self.run.preemptions + usize::from(candidates.is_preemption(to));
            if preemptions <= bound {
                let switch = Switch { from, nth, to };
                self.run.branches.push(Branch { prefix, switch, preemptions });
            } else {
                self.run.is_bounded = true;
            }
        }
    }
}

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
