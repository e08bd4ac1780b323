//! Explores a scenario that is too long to run often, which is usually a stress test.
//!
//! A bug in its third iteration is as good as one in its last, so most runs are cut off early. That
//! finds deadlocks, crashes and assertions inside the loop. A few whole runs follow, for the
//! assertions at the end. Unless all of those end in time, nothing says that the scenario ever does.

use super::config::{Config, EXTENDED_BUDGET, LONG_RUN, MIN_RANDOM_SCHEDULES, Outcome};
use super::random::Random;
use crate::executor::{Executor, Limit};
use crate::run::{Ending, Length, Request, Run};
use crate::stopwatch;

/// The numbers of steps after which runs are cut off. The first ones give many schedules, and the
/// last gets past a long setup.
const BEGINNINGS: [usize; 3] = [LONG_RUN / 100, LONG_RUN / 10, LONG_RUN];

/// Each of these lengths is explored for this multiple of the budget.
const BUDGET_PER_BEGINNING: f64 = 1.0;

/// Searches until a run fails. `first` is the run that has turned out to be long.
pub(super) fn explore(
    config: &Config,
    executor: &Executor,
    first: &Run,
) -> Result<Outcome, Box<Run>> {
    let mut passed = 0;
    let mut has_timed_out = false;
    // Returns how many schedules have passed before the limit was reached or a run timed out.
    let mut sample = |length: Length, choices: usize, limit: Limit| {
        let mut random = Random::new(0, choices, first.extra_points).with_seed(config.seed);
        let last = executor.with_length(length).run(&mut random, limit);
        passed += random.passed;
        match last {
            Some(run) if run.ending != Ending::TimedOut => Err(run.after(passed)),
            last => {
                has_timed_out |= last.is_some();
                Ok(random.passed)
            }
        }
    };

    let mut schedules = 0;
    for steps in BEGINNINGS {
        let limit = config.limit(stopwatch::now(), BUDGET_PER_BEGINNING, usize::MAX);
        match sample(Length::Beginning(steps), first.choices.min(steps / 2), limit)? {
            0 => break, // A longer beginning would time out too.
            count => schedules += count,
        }
    }
    if schedules == 0 {
        return Ok(Outcome::TooSlow);
    }

    let limit = config.limit(stopwatch::now(), EXTENDED_BUDGET / 2.0, MIN_RANDOM_SCHEDULES);
    let whole = sample(Length::Unlimited, first.choices, limit)?;
    if !has_timed_out {
        // The default schedule was cut off too, and may be the only one that does not end.
        let run = executor.run_request(Request::default());
        match run.ending {
            Ending::Passed => return Ok(Outcome::Beginning { schedules, whole: whole + 1 }),
            Ending::TimedOut => {}
            _ => return Err(run.after(passed)),
        }
    }

    let runs = if whole == 0 { "no run reached" } else { "not every run reached" };
    let seconds = config.run_timeout.as_secs_f64();
    Ok(Outcome::Unclear(format!(
        "{runs} its end within {seconds} s, so it may hang, or be too long. \
         {schedules} random schedules of its beginning passed"
    )))
}
