//! The settings and the result of a search, which all of its phases share.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::executor::{Executor, Limit, Scenario};
use crate::run::Rules;
use crate::schedule::Schedule;

/// The settings of a search.
#[derive(Clone, Debug)]
pub struct Config {
    /// How long to search. The default is 3 s. A slow scenario gets up to ten times as long to
    /// reach 100 random schedules, and shrinking a failure gets twice as long.
    pub budget: Duration,
    /// How long one run may take. The default is 2 s. It is checked only at switch points.
    pub run_timeout: Duration,
    /// The bound of the systematic search. The default is 3.
    pub preemptions: usize,
    /// Which random schedules to try. The same seed gives the same ones. The default is 0.
    pub seed: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            budget: Duration::from_secs(3),
            run_timeout: Duration::from_secs(2),
            preemptions: 3,
            seed: 0,
        }
    }
}

impl Config {
    pub(super) fn executor(&self, scenario: &Scenario) -> Executor {
        let rules =
            Rules { is_adversarial: false, timeout: Some(self.run_timeout), max_steps: None };
        Executor { scenario: Arc::clone(scenario), rules }
    }

    /// Returns a limit of `runs` runs, with a deadline of `start + budget * budget_factor`.
    pub(super) fn limit(&self, start: Instant, budget_factor: f64, runs: usize) -> Limit {
        let time = Duration::try_from_secs_f64(self.budget.as_secs_f64() * budget_factor);
        Limit { runs, deadline: time.ok().and_then(|time| start.checked_add(time)) }
    }
}

/// The result of a search.
#[derive(Clone, Debug)]
#[must_use]
pub enum Outcome {
    /// The scenario passed, started no thread and made no other choice.
    SingleThreaded,
    /// Every schedule with up to this number of preemptions passed. One that comes just after an
    /// atomic operation, instead of before the next one, counts as two.
    Exhaustive {
        /// How many such schedules there are.
        schedules: usize,
        /// The configured bound, or less if the budget did not suffice for that.
        preemptions: usize,
    },
    /// There are too many schedules to try all of them, and a random sample passed.
    Random {
        /// The size of the sample.
        schedules: usize,
    },
    /// The scenario fails under this schedule.
    Failed(Schedule),
    /// The scenario behaved differently in two runs of the same schedule. The text says how.
    Nondeterministic(String),
    /// A run did not end within [`Config::run_timeout`], so the scenario may hang or only be long.
    TooSlow,
}
