//! Tries random schedules. The seeds are 0, 1, 2 and so on, so every search tries the same ones.

use crate::executor::Strategy;
use crate::plan::{Plan, Seed};
use crate::scheduler::{Request, Run};

/// Successive runs cycle through this many different numbers of demotions.
const DEPTHS: usize = 4;

#[derive(Debug, Default)]
pub(crate) struct Random {
    min_demotions: usize,
    /// The largest number of choices in a run.
    choices: usize,
    preempts_unlock: bool,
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
