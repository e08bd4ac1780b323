//! Turns a failed run into a short schedule with a trace.
//!
//! Both steps run the scenario again, and those runs may pass or time out. The failure is reported
//! all the same, with whatever is known.

use std::time::Duration;

use super::config::{Config, LONG_RUN};
use super::shrink::shrink;
use crate::executor::{Executor, Limit, Scenario};
use crate::record::Mode;
use crate::run::{Length, Request, Run};
use crate::schedule::Schedule;
use crate::stopwatch;

/// The maximum number of schedules in each phase of shrinking.
const MAX_SHRINK_SCHEDULES: usize = 100_000;

/// Shrinking gets this multiple of the budget. The user sees the failure only afterwards.
const SHRINK_BUDGET: f64 = 2.0;

/// Shrinking gets the time for this number of runs, if that is more than its share of the budget.
const MIN_SHRINK_SCHEDULES: u32 = 40;

/// But it gets no more than this multiple of the run timeout.
const MAX_SHRINK_TIMEOUTS: u32 = 10;

/// The timeout of a recorded run is this many times as long, because it takes a backtrace per step.
const RECORDING_SLOWDOWN: u32 = 4;

pub(crate) fn explain(config: &Config, scenario: &Scenario, mut run: Run) -> Schedule {
    let index = run.index;

    // A run that takes much longer than the failed one has probably missed the failure.
    let length = run.reached.unwrap_or(Length::Beginning(2 * run.steps + LONG_RUN));
    let mut executor = config.executor(scenario).with_length(length);
    // A run that did not end is too slow to shrink, and leaving out switches can cause a livelock.
    if !run.is_minimal && run.reached.is_none() {
        let limit = shrink_limit(config, &executor, &run);
        run = shrink(&executor, run, None, limit);
    }

    executor.rules.timeout = Some(config.run_timeout.saturating_mul(RECORDING_SLOWDOWN));
    let mut focus = run.preempted_at.clone();
    focus.push(run.steps);
    let request = Request {
        plan: run.plan.clone(),
        is_complete: true,
        mode: Mode::Recording,
        focus,
        ..Request::default()
    };
    let recorded = executor.run_request(request);

    let schedule = Schedule::of(recorded, index).or_else(|| Schedule::of(run, index));
    schedule.expect("the run has failed")
}

/// Measures how long the failing run takes, and returns a limit that suits it.
fn shrink_limit(config: &Config, executor: &Executor, run: &Run) -> Limit {
    let start = stopwatch::now();
    executor.run_plan(run.plan.clone(), Mode::Searching);
    let time: Duration = stopwatch::since(start) * MIN_SHRINK_SCHEDULES;
    let time = time.min(config.run_timeout.saturating_mul(MAX_SHRINK_TIMEOUTS));

    let usual = config.limit(start, SHRINK_BUDGET, MAX_SHRINK_SCHEDULES);
    Limit { deadline: usual.deadline.map(|deadline| deadline.max(start + time)), ..usual }
}
