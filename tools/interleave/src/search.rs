//! Explores a scenario of any size within a time budget. `cargo interleave` is built on this.
//!
//! Two strategies share the budget. The systematic one tries every schedule up to a number of
//! preemptions, which is feasible for small scenarios. The random one samples larger ones. Of a long
//! scenario, such as a stress test, mostly the beginning is explored.
//!
//! ```
//! extern crate interleave as std;
//! use interleave::search::{Config, Outcome, Scenario, explore};
//! use std::sync::{Arc, Mutex};
//! use std::time::Duration;
//!
//! # fn main() {
//! let scenario: Scenario = Arc::new(|| {
//!     let ready = Arc::new(Mutex::new(false));
//!     let shared = Arc::clone(&ready);
//!     std::thread::spawn(move || *shared.lock().unwrap() = true);
//!     assert!(!*ready.lock().unwrap(), "the other thread was faster");
//! });
//! let config = Config { budget: Duration::from_secs(5), ..Config::default() };
//! let Outcome::Failed(schedule) = explore(&config, &scenario) else { panic!() };
//! assert_eq!(schedule.preemptions(), 1);
//! # }
//! ```

mod failure;
mod long;
pub(crate) mod random;
pub(crate) mod shrink;
pub(crate) mod systematic;

use std::sync::Arc;
use std::time::Duration;

use crate::executor::{Executor, Limit};
pub use crate::executor::{Isolate, Scenario};
pub use crate::plan::InvalidId;
use crate::record::{Mode, Stack};
use crate::schedule::Schedule;
use crate::scheduler::{Ending, Length, Request, Rules, Run};
use crate::source::Sources;
use crate::stopwatch;
use random::Random;
use systematic::Systematic;

/// With more threads than this, random schedules are tried first.
const FEW_THREADS: usize = 3;

/// A systematic search must complete this number of preemptions, or the configured bound if that is
/// lower, for the outcome to be reported as exhaustive.
const MIN_PREEMPTIONS: usize = 2;

/// The number of random schedules that a search tries even if that exceeds its budget.
const MIN_RANDOM_SCHEDULES: usize = 100;

/// The time allowed for reaching [`MIN_RANDOM_SCHEDULES`], and again for shrinking a failure, as a
/// multiple of the budget.
const EXTENDED_BUDGET: f64 = 10.0;

/// With many threads, the first random phase ends after this fraction of the budget.
const FIRST_RANDOM_PHASE_END: f64 = 0.5;

/// The systematic phase ends after this fraction of the budget.
const SYSTEMATIC_PHASE_END: f64 = 0.75;

/// The random phase that follows the systematic one ends when the whole budget is used up.
const WHOLE_BUDGET: f64 = 1.0;

/// The run limit for a phase that ends only at its deadline.
const UNLIMITED_RUNS: usize = usize::MAX;

/// A generous estimate of how much faster a run is in a batch than on its own.
const BATCH_SPEEDUP: f64 = 20.0;

/// The queue of a systematic search has at least this capacity, however slow the scenario is.
const MIN_QUEUE_CAPACITY: usize = 1_000;

/// A search begins by running the default schedule this often.
pub(crate) const FIRST_RUNS: usize = 2;

/// A scenario is long if its default schedule has more steps than this.
const LONG_RUN: usize = 30_000;

/// A run is in a livelock if it takes this many times as long as the default schedule, and
/// [`LIVELOCK_STEPS`] more.
const LIVELOCK_FACTOR: usize = 20;
const LIVELOCK_STEPS: usize = 500_000;

/// The maximum number of schedules that a systematic search queues.
pub(crate) const MAX_SCHEDULES: usize = 1_000_000;

/// The settings of a search.
#[derive(Clone, Debug)]
pub struct Config {
    /// How long to search. The default is 0.2 s. A slow scenario gets up to ten times as long to
    /// reach 100 random schedules, and so does shrinking a failure.
    pub budget: Duration,
    /// How long one run may take. The default is 2 s. It is checked only at switch points.
    pub run_timeout: Duration,
    /// The bound of the systematic search. The default is 3.
    pub preemptions: usize,
    /// How long threads that could run may be delayed in one run, so that timeouts up to this length
    /// can expire before they continue. The default is 1 ms.
    pub max_delay: Duration,
    /// Whether to apply the rules of [`holds`](crate::holds): any timeout may expire while other
    /// threads can still run, `park` may wake spuriously, a thread that never yields is never
    /// descheduled for free, and all threads must end or become idle.
    ///
    /// The default is `false`, which suits tests that were written for real threads. A thread can then
    /// also be preempted just after an atomic operation, and a run ends when its main thread returns.
    pub adversarial: bool,
    /// Runs every schedule in a new process, for a scenario that keeps state between runs.
    pub isolate: Option<Isolate>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            budget: Duration::from_millis(200),
            run_timeout: Duration::from_secs(2),
            preemptions: 3,
            max_delay: Duration::from_millis(1),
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
    fn limit(&self, start: Duration, budget_factor: f64, runs: usize) -> Limit {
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
    /// The scenario is long, so most schedules were cut off. All of them passed until then.
    Beginning {
        /// The number of random schedules that were cut off.
        schedules: usize,
        /// The number of schedules that ran to the end of the scenario.
        whole: usize,
    },
    /// The scenario fails under this schedule.
    Failed(Schedule),
    /// Something looked wrong, but need not be a bug. The text says what.
    Unclear(String),
    /// The scenario behaved differently in two runs of the same schedule. The text says how.
    Nondeterministic(String),
    /// Not even the beginning of a run ended within [`Config::run_timeout`].
    TooSlow,
}

/// Searches for a schedule under which the scenario fails.
///
/// With two or three threads it tries every schedule up to the bound, and random ones afterwards.
/// With more threads it tries random schedules first. A failure is shrunk to the fewest preemptions
/// that can be found in time.
pub fn explore(config: &Config, scenario: &Scenario) -> Outcome {
    explore_short(config, scenario).unwrap_or_else(|run| follow_up(config, scenario, *run))
}

/// Explores a scenario whose runs are short, until one of them needs [`follow_up`].
pub(crate) fn explore_short(config: &Config, scenario: &Scenario) -> Result<Outcome, Box<Run>> {
    let executor = config.executor(scenario).with_length(Length::Beginning(LONG_RUN));
    let first = executor.run_request(Request::default());
    if first.ending != Ending::Passed || first.reached.is_some() {
        return Err(first.after(0));
    }
    if first.threads == 1 && first.choices == 0 {
        return Ok(Outcome::SingleThreaded);
    }

    // A second run of the same schedule shows if the scenario is deterministic, and how fast it is.
    let start = stopwatch::now();
    let second = executor.run_request(Request::default());
    if second.ending != Ending::Passed {
        return Err(second.after(1));
    }
    if second.fingerprint != first.fingerprint {
        return Ok(Outcome::Nondeterministic("its second run differs from its first".to_owned()));
    }

    // Do not queue more schedules than there is time to run.
    let runs_in_budget = BATCH_SPEEDUP * config.budget.div_duration_f64(stopwatch::since(start));
    let capacity = (runs_in_budget as usize).clamp(MIN_QUEUE_CAPACITY, MAX_SCHEDULES);
    let min_demotions = 0;
    let max_steps = LIVELOCK_FACTOR * first.steps + LIVELOCK_STEPS;
    let mut search = Search {
        config,
        executor: executor.with_length(Length::MustEndWithin(max_steps)),
        start,
        systematic: Systematic::new(config.preemptions, capacity, first.extra_points),
        random: Random::new(min_demotions, first.choices, first.extra_points),
    };
    match search.run(first.threads) {
        Ok(()) => Ok(search.summary()),
        Err(run) => {
            let passed = search.systematic.total_passed() + search.random.passed;
            Err(run.after(FIRST_RUNS + passed))
        }
    }
}

/// Continues a search that has stopped: explains a failure, or explores a long scenario.
pub(crate) fn follow_up(config: &Config, scenario: &Scenario, run: Run) -> Outcome {
    let executor = config.executor(scenario);
    match &run.ending {
        Ending::Failed(_) | Ending::Crashed(_) => failure::explain(config, &executor, run),
        Ending::Diverged(stack) => Outcome::Nondeterministic(describe_divergence(stack)),
        Ending::TimedOut if run.threads == 1 && run.choices == 0 => Outcome::TooSlow,
        Ending::TimedOut if matches!(run.reached, Some(Length::MustEndWithin(_))) => Outcome::Unclear(
            "it is usually short, but under one schedule it was still spinning when time ran out"
                .to_owned(),
        ),
        // What remains is a default schedule that was cut off or has timed out.
        Ending::Passed | Ending::TimedOut => long::explore(config, &executor, &run)
            .unwrap_or_else(|run| failure::explain(config, &executor, *run)),
    }
}

/// Says where a run differed from an earlier one with the same schedule.
pub(crate) fn describe_divergence(stack: &Stack) -> String {
    let site = Sources::default().site(stack);
    let place = site.map(|site| format!(" at {}", site.location)).unwrap_or_default();
    format!("it differs from an earlier run{place}")
}

/// Runs the schedule with this [ID](Schedule::id) once, and returns it if the scenario fails.
///
/// Panics are printed as usual. There is no timeout, so the run can wait at a breakpoint.
///
/// # Errors
///
/// Fails if `id` is malformed.
pub fn replay(
    config: &Config,
    id: &str,
    scenario: &Scenario,
) -> Result<Option<Schedule>, InvalidId> {
    let mut executor = config.executor(scenario);
    executor.rules.timeout = None;
    let run = executor.run_plan(id.parse()?, Mode::Replaying);
    Ok(Schedule::of(run, 1))
}

/// The state of [`explore_short`] after its first two runs.
struct Search<'a> {
    config: &'a Config,
    executor: Executor,
    start: Duration,
    systematic: Systematic,
    random: Random,
}

impl Search<'_> {
    /// Divides the budget between the two strategies. The error is a run that did not pass.
    fn run(&mut self, threads: usize) -> Result<(), Box<Run>> {
        // If the budget is already used up, go straight to the minimum random sample. Every other
        // phase would make at least one more slow run.
        if self.config.limit(self.start, WHOLE_BUDGET, UNLIMITED_RUNS).is_reached(0) {
            return self.run_random(EXTENDED_BUDGET, MIN_RANDOM_SCHEDULES);
        }
        if threads > FEW_THREADS {
            self.run_random(FIRST_RANDOM_PHASE_END, UNLIMITED_RUNS)?;
        }

        let limit = self.config.limit(self.start, SYSTEMATIC_PHASE_END, UNLIMITED_RUNS);
        let failed = self.executor.run(&mut self.systematic, limit);
        if let Some(run) = failed {
            return Err(Box::new(run));
        }

        if self.systematic.completed() != Some(self.config.preemptions) {
            self.run_random(WHOLE_BUDGET, UNLIMITED_RUNS)?;
        } else if !self.systematic.exceeded_bound {
            return Ok(()); // There are no other schedules.
        }
        match MIN_RANDOM_SCHEDULES.saturating_sub(self.random.passed) {
            0 => Ok(()),
            missing => self.run_random(EXTENDED_BUDGET, missing),
        }
    }

    /// Tries up to `runs` random schedules. It stops early once the whole
    /// search has taken `budget_factor` times the budget.
    fn run_random(&mut self, budget_factor: f64, runs: usize) -> Result<(), Box<Run>> {
        let limit = self.config.limit(self.start, budget_factor, runs);
        self.executor.run(&mut self.random, limit).map_or(Ok(()), |run| Err(Box::new(run)))
    }

    /// Returns the outcome of a search in which every run has passed.
    fn summary(&self) -> Outcome {
        match self.systematic.completed() {
            Some(preemptions) if preemptions >= MIN_PREEMPTIONS.min(self.config.preemptions) => {
                let schedules = self.systematic.passed_up_to(preemptions);
                Outcome::Exhaustive { schedules, preemptions }
            }
            _ => Outcome::Random { schedules: self.random.passed },
        }
    }
}
