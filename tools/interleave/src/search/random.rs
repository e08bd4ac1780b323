//! Tries random schedules. Their seeds are consecutive, and by default start at 0.
//!
//! This only hands out the seeds. The `priorities` module turns one into a schedule, by giving the
//! threads random priorities and demoting the running thread to the lowest at a few random steps.

use crate::executor::Strategy;
use crate::plan::{ExtraPoints, Plan, Seed};
use crate::run::{Request, Run};

/// Successive runs cycle through this many different numbers of demotions.
const DEMOTION_COUNTS: usize = 4;

/// The sequences of consecutive seeds start this far apart, so that they do not overlap.
const SEQUENCE_DISTANCE: usize = 1_000_000_007;

/// A strategy that produces an endless sequence of random schedules.
#[derive(Debug, Default)]
pub(crate) struct Random {
    /// The fewest times that a schedule demotes the running thread.
    min_demotions: usize,
    /// The largest number of choices in any run so far, where a choice is a step with several ready
    /// threads. The demotions are spread over this number of choices.
    choices: usize,
    extra_points: ExtraPoints,
    first_seed: usize,
    /// The number of runs that have passed.
    pub(crate) passed: usize,
}

impl Random {
    pub(crate) fn new(min_demotions: usize, choices: usize, extra_points: ExtraPoints) -> Self {
        Self { min_demotions, choices, extra_points, first_seed: 0, passed: 0 }
    }

    /// Selects another sequence of schedules.
    pub(crate) const fn with_seed(self, seed: usize) -> Self {
        Self { first_seed: seed.wrapping_mul(SEQUENCE_DISTANCE), ..self }
    }
}

impl Strategy for Random {
    fn next(&mut self) -> Option<Request> {
        let demotions = self.min_demotions + self.passed % DEMOTION_COUNTS;
        let value = self.first_seed.wrapping_add(self.passed);
        let seed = Seed { value, demotions, choices: self.choices };
        let plan = Plan { random: Some(seed), extra_points: self.extra_points, ..Plan::default() };
        Some(Request { plan, ..Request::default() })
    }

    fn passed(&mut self, run: Run) {
        self.passed += 1;
        self.choices = self.choices.max(run.choices);
        self.extra_points = run.extra_points;
    }
}
