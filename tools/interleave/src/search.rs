//! Explores a scenario within a time budget, which helps if it has too many schedules for
//! [`holds`](crate::holds).
//!
//! Two strategies share the budget. The systematic one tries every schedule up to a number of
//! preemptions, which is feasible for small scenarios. The random one samples larger ones.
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

mod config;
mod failure;
pub(crate) mod random;
pub(crate) mod shrink;
pub(crate) mod systematic;

use std::fmt::Debug;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::executor::Executor;
pub use crate::executor::Scenario;
pub use crate::plan::InvalidId;
use crate::record::{Mode, Stack};
use crate::run::{Ending, Request, Run};
use crate::schedule::Schedule;
use crate::source::Sources;
pub use config::{Config, Outcome};
use random::Random;
use systematic::Systematic;

/// With more threads than this, random schedules are tried first.
const FEW_THREADS: usize = 3;

/// A systematic search must complete this number of preemptions, or the configured bound if that is
/// lower, for the outcome to be reported as exhaustive.
const MIN_PREEMPTIONS: usize = 2;

/// With many threads, the first random phase ends after this fraction of the budget.
const FIRST_RANDOM_PHASE_END: f64 = 0.5;

/// The systematic phase ends after this fraction of the budget.
const SYSTEMATIC_PHASE_END: f64 = 0.75;

/// The random phase that follows the systematic one ends when the whole budget is used up.
const WHOLE_BUDGET: f64 = 1.0;

/// The number of random schedules that a search tries even if that exceeds its budget.
const MIN_RANDOM_SCHEDULES: usize = 100;

/// The time allowed for reaching [`MIN_RANDOM_SCHEDULES`], as a multiple of the budget.
const EXTENDED_BUDGET: f64 = 10.0;

/// The run limit for a phase that ends only at its deadline.
const UNLIMITED_RUNS: usize = usize::MAX;

/// A generous estimate of how much faster a run is in a batch than on its own.
const BATCH_SPEEDUP: f64 = 20.0;

/// The queue of a systematic search has at least this capacity, however slow the scenario is.
const MIN_QUEUE_CAPACITY: usize = 1_000;

/// A search begins by running the default schedule this often.
const FIRST_RUNS: usize = 2;

/// A run is in a livelock if it takes this many times as long as the default schedule, and
/// [`LIVELOCK_STEPS`] more.
const LIVELOCK_FACTOR: usize = 20;
const LIVELOCK_STEPS: usize = 500_000;

/// The maximum number of schedules that a systematic search queues.
pub(crate) const MAX_SCHEDULES: usize = 1_000_000;

/// Searches for a schedule under which the scenario fails.
///
/// With two or three threads it tries every schedule up to the bound, and random ones afterwards.
/// With more threads it tries random schedules first. A failure is shrunk to the fewest preemptions
/// that can be found in time.
///
/// The rules are more lenient than those of [`holds`](crate::holds), and closer to what real threads
/// do. Only a timeout of up to 1 ms can expire while other threads can still run, `park` never wakes
/// spuriously, a thread that spins is descheduled after a while, and a run ends when its main thread
/// returns. On the other hand, a thread can also be preempted just after an atomic operation.
pub fn explore(config: &Config, scenario: &Scenario) -> Outcome {
    let mut executor = config.executor(scenario);
    search(config, &mut executor).unwrap_or_else(|run| match &run.ending {
        Ending::Diverged(stack) => Outcome::Nondeterministic(describe_divergence(stack)),
        Ending::TimedOut => Outcome::TooSlow,
        _ => Outcome::Failed(failure::explain(config, executor, *run)),
    })
}

/// Runs one of many random programs under the default schedule and one random schedule.
///
/// # Panics
///
/// Panics with the failure, its trace and the program unless both runs pass.
#[track_caller]
pub fn spot_check<P: Clone + Debug + Send + Sync + 'static>(seed: usize, program: P, run: fn(P)) {
    let description = format!("seed {seed}: {program:?}");
    let scenario: Scenario = Arc::new(move || run(program.clone()));
    let budget = Duration::ZERO;
    let config = Config { seed, budget, run_timeout: Duration::MAX, ..Config::default() };
    match explore(&config, &scenario) {
        Outcome::Random { .. } | Outcome::SingleThreaded => {}
        Outcome::Failed(schedule) => panic!("{}\n\n{schedule}\n{description}", schedule.message()),
        outcome => panic!("{outcome:?}\n{description}"),
    }
}

/// Searches until a run does not pass, which is then the error. Once the usual length of a run is
/// known, it limits the executor's steps.
fn search(config: &Config, executor: &mut Executor) -> Result<Outcome, Box<Run>> {
    let first = executor.run_request(Request::default());
    if first.ending != Ending::Passed {
        return Err(first.after(0));
    }
    if first.threads == 1 && first.choices == 0 {
        return Ok(Outcome::SingleThreaded);
    }

    // A second run of the same schedule shows if the scenario is deterministic, and how fast it is.
    let start = Instant::now();
    let second = executor.run_request(Request::default());
    if second.ending != Ending::Passed {
        return Err(second.after(1));
    }
    if second.fingerprint != first.fingerprint {
        return Ok(Outcome::Nondeterministic("its second run differs from its first".to_owned()));
    }

    // Do not queue more schedules than there is time to run.
    let runs_in_budget = BATCH_SPEEDUP * config.budget.div_duration_f64(start.elapsed());
    let capacity = (runs_in_budget as usize).clamp(MIN_QUEUE_CAPACITY, MAX_SCHEDULES);
    let min_demotions = 0;
    executor.rules.max_steps = Some(LIVELOCK_FACTOR * first.steps + LIVELOCK_STEPS);
    let mut search = Search {
        config,
        executor,
        start,
        systematic: Systematic::new(config.preemptions, capacity, first.extra_points),
        random: Random::new(min_demotions, first.choices, first.extra_points)
            .with_seed(config.seed),
    };
    match search.run(first.threads) {
        Ok(()) => Ok(search.summary()),
        Err(run) => {
            let passed = search.systematic.total_passed() + search.random.passed;
            Err(run.after(FIRST_RUNS + passed))
        }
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

/// The state of [`search`] after its first two runs.
struct Search<'a> {
    config: &'a Config,
    executor: &'a Executor,
    start: Instant,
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
        let failed = self.executor.run_strategy(&mut self.systematic, limit);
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
        self.executor.run_strategy(&mut self.random, limit).map_or(Ok(()), |run| Err(Box::new(run)))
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
