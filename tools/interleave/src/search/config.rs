//! The settings and the result of a search, which all of its phases share.

use std::sync::Arc;
use std::time::Duration;

use crate::executor::{Executor, Isolate, Limit, Scenario};
use crate::run::{Length, Rules};
use crate::schedule::Schedule;

/// The number of random schedules that a search tries even if that exceeds its budget.
pub(super) const MIN_RANDOM_SCHEDULES: usize = 100;

/// The time allowed for reaching [`MIN_RANDOM_SCHEDULES`], as a multiple of the budget.
pub(super) const EXTENDED_BUDGET: f64 = 10.0;

/// A scenario is long if its default schedule has more steps than this.
pub(super) const LONG_RUN: usize = 30_000;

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
    /// How long threads that could run may be delayed in one run, so that timeouts up to this length
    /// can expire before they continue. The default is 1 ms.
    pub max_delay: Duration,
    /// Which random schedules to try. The same seed gives the same ones. The default is 0.
    pub seed: usize,
    /// Whether to apply the rules of [`holds`](crate::holds): any timeout may expire while other
    /// threads can still run, `park` may wake spuriously, a thread that never yields is never
    /// descheduled for free, and all threads must end or become idle.
    ///
    /// The default is `false`, which suits tests that were written for real threads. A thread can then
    /// also be preempted just after an atomic operation, and a run ends when its main thread returns.
    pub adversarial: bool,
    /// Runs every schedule in a new process. Without this, runs share their statics, and an outcome
    /// says little about a scenario that changes one.
    pub isolate: Option<Isolate>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            budget: Duration::from_secs(3),
            run_timeout: Duration::from_secs(2),
            preemptions: 3,
            max_delay: Duration::from_millis(1),
            seed: 0,
            adversarial: false,
            isolate: None,
        }
    }
}

impl Config {
    pub(crate) fn executor(&self, scenario: &Scenario) -> Executor {
        let rules = Rules {
            is_adversarial: self.adversarial,
            max_delay: self.max_delay,
            timeout: Some(self.run_timeout),
            length: Length::Unlimited,
        };
        Executor { scenario: Arc::clone(scenario), rules, isolate: self.isolate }
    }

    /// Returns a limit of `runs` runs, with a deadline of `start + budget * budget_factor`.
    pub(super) fn limit(&self, start: Duration, budget_factor: f64, runs: usize) -> Limit {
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
    /// The scenario is long, so most schedules were cut off. All of them passed until then, and so
    /// did some whole runs.
    Beginning {
        /// The number of random schedules that were cut off.
        schedules: usize,
        /// The number of schedules that ran to the end of the scenario.
        whole: usize,
    },
    /// The scenario fails under this schedule.
    Failed(Schedule),
    /// A run did not end in time, which need not be a bug. The text says what.
    Unclear(String),
    /// The scenario behaved differently in two runs of the same schedule. The text says how.
    Nondeterministic(String),
    /// Not even the beginning of a run ended within [`Config::run_timeout`].
    TooSlow,
}
