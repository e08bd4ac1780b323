//! Tries every schedule up to a number of preemptions, those with the fewest first.
//!
//! Each run reports the choices that it could have made after its last switch. Each of those is a
//! new schedule with one more switch, so every schedule is reached exactly once.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::executor::Strategy;
use crate::plan::{Plan, Switch};
use crate::scheduler::{Prefix, Request, Run};

/// The order of the fields is the order of the search.
#[derive(Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Queued {
    preemptions: usize,
    /// The switches with their steps. Schedules that deviate later come first, because their traces
    /// are easier to read.
    switches: Vec<(Reverse<usize>, Switch)>,
    prefix: Option<Prefix>,
}

#[derive(Debug, Default)]
pub(crate) struct Systematic {
    bound: usize,
    /// The maximum length of the queue. There is no time to run more schedules than this.
    capacity: usize,
    queue: BTreeSet<Queued>,
    /// The fewest preemptions of a schedule that did not fit into the queue.
    dropped: Option<usize>,
    current: Queued,
    /// The number of schedules that have passed, indexed by their preemptions.
    passed: Vec<usize>,
    pub(crate) preempts_unlock: bool,
    /// Whether there are schedules with more preemptions than the bound.
    pub(crate) is_bounded: bool,
    pub(crate) is_concurrent: bool,
    /// The largest number of choices in a run.
    pub(crate) choices: usize,
}

impl Systematic {
    pub(crate) fn new(bound: usize, capacity: usize, preempts_unlock: bool) -> Self {
        let queue = BTreeSet::from([Queued::default()]);
        Self { bound, capacity, queue, preempts_unlock, ..Self::default() }
    }

    /// Returns how many schedules with at most this number of preemptions have passed.
    pub(crate) fn passed_up_to(&self, preemptions: usize) -> usize {
        self.passed.iter().take(preemptions.saturating_add(1)).sum()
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

    fn drop_schedule(&mut self, preemptions: usize) {
        self.dropped = Some(self.dropped.map_or(preemptions, |fewest| fewest.min(preemptions)));
    }
}

impl Strategy for Systematic {
    fn next(&mut self) -> Option<Request> {
        self.current = self.queue.pop_first()?;
        let switches = self.current.switches.iter().map(|(_, switch)| *switch).collect();
        Some(Request {
            plan: Plan { switches, random: None, preempts_unlock: self.preempts_unlock },
            prefix: self.current.prefix,
            bound: Some(self.bound),
            ..Request::default()
        })
    }

    fn passed(&mut self, run: Run) {
        if run.has_tried_lock && !self.preempts_unlock {
            // The earlier runs lacked the switch points that `try_lock` can observe.
            *self = Self::new(self.bound, self.capacity, true);
            return;
        }
        self.is_bounded |= run.is_bounded;
        self.is_concurrent |= run.is_concurrent;
        self.choices = self.choices.max(run.choices);
        self.passed.resize(self.passed.len().max(run.preemptions + 1), 0);
        self.passed[run.preemptions] += 1;

        for branch in run.branches {
            let preemptions = branch.preemptions;
            if self.queue.len() >= self.capacity {
                let last = self.queue.last().map_or(0, |last| last.preemptions);
                self.drop_schedule(last.max(preemptions));
                if last <= preemptions {
                    continue;
                }
                self.queue.pop_last();
            }
            let switch = (Reverse(branch.prefix.steps), branch.switch);
            let switches = [&self.current.switches[..], &[switch]].concat();
            self.queue.insert(Queued { preemptions, switches, prefix: Some(branch.prefix) });
        }
    }
}
