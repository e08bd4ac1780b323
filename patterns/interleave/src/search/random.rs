//! Tries random schedules. The seeds are 0, 1, 2 and so on, so every search tries the same ones.
//!
//! This only hands out the seeds. The `priorities` module turns one into a schedule, by giving the
//! threads random priorities and demoting the running thread to the lowest at a few random steps.

use crate::executor::Strategy;
use crate::plan::{Plan, Seed};
use crate::scheduler::{Request, Run};

/// Successive runs cycle through this many different numbers of demotions.
const DEPTHS: usize = 4;

/// The strategy that never runs out of schedules.
#[derive(Debug, Default)]
pub(crate) struct Random {
    min_demotions: usize,
    /// The most steps with several ready threads that a run has had. Demotions are spread over them.
    choices: usize,
    /// See [`Plan::preempts_unlock`].
    preempts_unlock: bool,
    /// The number of runs that have passed, which is also the next seed.
    pub(crate) passed: usize,
}

impl Random {
    pub(crate) fn new(min_demotions: usize, choices: usize, preempts_unlock: bool) -> Self {
        Self { min_demotions, choices, preempts_unlock, passed: 0 }
    }
}

impl Strategy for Random {
    fn next(&mut self) -> Option<Request> {
        let demotions = self.min_demotions + self.passed % DEPTHS;
        let seed = Seed { value: self.passed, demotions, choices: self.choices };
        let plan =
            Plan { random: Some(seed), preempts_unlock: self.preempts_unlock, ..Plan::default() };
        Some(Request { plan, ..Request::default() })
    }

    fn passed(&mut self, run: Run) {
        self.passed += 1;
        self.choices = self.choices.max(run.choices);
        self.preempts_unlock |= run.has_tried_lock;
    }
}
