//! Tries every schedule up to a number of preemptions, those with the fewest first.
//!
//! A schedule is a list of switches, the places where it deviates from running each thread until it
//! blocks. The search starts with the empty list.
//!
//! Each run reports the choices that it could have made after its last switch. Each of those is a
//! new schedule with one more switch, so every schedule is reached exactly once.
//!
//! Preemptions are counted here by their [cost](crate::models::turns::Candidates::cost).

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::executor::Strategy;
use crate::plan::{ExtraPoints, Plan, Switch};
use crate::run::{Branch, Prefix, Request, Run};

/// A schedule that has yet to be run. The order of the fields is the order of the search.
#[derive(Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Queued {
    preemptions: usize,
    switches: Vec<SwitchAtStep>,
    /// The steps that it shares with the run that found it.
    prefix: Option<Prefix>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct SwitchAtStep {
    /// Schedules that deviate later come first, because their traces are easier to read.
    step: Reverse<usize>,
    switch: Switch,
}

/// The strategy that tries all schedules with at most `bound` preemptions.
#[derive(Debug, Default)]
pub(crate) struct Systematic {
    bound: usize,
    /// The maximum length of the queue. There is no time to run more schedules than this.
    capacity: usize,
    queue: BTreeSet<Queued>,
    /// The fewest preemptions of a schedule that did not fit into the queue.
    dropped: Option<usize>,
    /// The schedule that is being run.
    current: Queued,
    /// The number of schedules that have passed, indexed by their preemptions.
    passed: Vec<usize>,
    pub(crate) extra_points: ExtraPoints,
    /// Whether there are schedules with more preemptions than the bound.
    pub(crate) exceeded_bound: bool,
    /// Whether any run had several threads to choose from.
    pub(crate) is_concurrent: bool,
    /// The largest number of choices in a run.
    pub(crate) choices: usize,
}

impl Systematic {
    pub(crate) fn new(bound: usize, capacity: usize, extra_points: ExtraPoints) -> Self {
        let queue = BTreeSet::from([Queued::default()]);
        Self { bound, capacity, queue, extra_points, ..Self::default() }
    }

    /// Returns how many schedules with at most this number of preemptions have passed.
    pub(crate) fn passed_up_to(&self, preemptions: usize) -> usize {
        self.passed.iter().take(preemptions.saturating_add(1)).sum()
    }

    pub(crate) fn total_passed(&self) -> usize {
        self.passed.iter().sum()
    }

    pub(crate) fn queued(&self) -> usize {
        self.queue.len()
    }

    /// Returns the number of preemptions up to which every schedule has passed.
    pub(crate) fn completed(&self) -> Option<usize> {
        let queued = self.queue.first().map(|next| next.preemptions);
        match queued.into_iter().chain(self.dropped).min() {
            Some(missing) => missing.checked_sub(1),
            None => Some(self.bound),
        }
    }

    /// Queues the current schedule with one more switch. A full queue keeps the fewest preemptions.
    fn enqueue(&mut self, branch: &Branch) {
        let preemptions = branch.cost;
        if self.queue.len() >= self.capacity {
            let most_queued = self.queue.last().map_or(0, |last| last.preemptions);
            self.drop_schedule(most_queued.max(preemptions));
            if most_queued <= preemptions {
                return;
            }
            self.queue.pop_last();
        }

        let added = SwitchAtStep { step: Reverse(branch.prefix.steps), switch: branch.switch };
        let switches = [&self.current.switches[..], &[added]].concat();
        self.queue.insert(Queued { preemptions, switches, prefix: Some(branch.prefix) });
    }

    fn drop_schedule(&mut self, preemptions: usize) {
        self.dropped = Some(self.dropped.map_or(preemptions, |fewest| fewest.min(preemptions)));
    }
}

impl Strategy for Systematic {
    fn next(&mut self) -> Option<Request> {
        self.current = self.queue.pop_first()?;
        let switches = self.current.switches.iter().map(|planned| planned.switch).collect();
        Some(Request {
            plan: Plan { switches, random: None, extra_points: self.extra_points },
            prefix: self.current.prefix,
            bound: Some(self.bound),
            ..Request::default()
        })
    }

    fn passed(&mut self, run: Run) {
        if run.extra_points != self.extra_points {
            // Start again: the earlier runs lacked switch points that the scenario can observe.
            *self = Self::new(self.bound, self.capacity, run.extra_points);
            return;
        }

        self.exceeded_bound |= run.exceeded_bound;
        self.is_concurrent |= run.is_concurrent;
        self.choices = self.choices.max(run.choices);
        let preemptions = self.current.preemptions;
        self.passed.resize(self.passed.len().max(preemptions + 1), 0);
        self.passed[preemptions] += 1;

        for branch in &run.branches {
            self.enqueue(branch);
        }
    }
}
