//! Turns a failed run into a short schedule with a trace.
//!
//! Both steps run the scenario again, and those runs may pass or time out. The failure is reported
//! all the same, with whatever is known.

use std::time::Instant;

use super::config::Config;
use super::shrink::shrink;
use crate::executor::{Executor, Limit};
use crate::record::Mode;
use crate::run::{Ending, Request, Run};
use crate::schedule::Schedule;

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

/// While shrinking, a run may take twice the steps of the failed one, and this number more.
const SPARE_STEPS: usize = 30_000;

/// Shrinks the schedule of a run that has failed under `executor`, and records its trace.
pub(super) fn explain(config: &Config, mut executor: Executor, mut run: Run) -> Schedule {
    let index = run.index;

    // A run that did not end is too slow to shrink.
    if !run.is_minimal && !matches!(run.ending, Ending::Livelock(_)) {
        // Leaving out switches can cause a livelock, and a much longer run has missed the failure.
        executor.rules.max_steps = Some(2 * run.steps + SPARE_STEPS);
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
    let start = Instant::now();
    executor.run_plan(run.plan.clone(), Mode::Searching);
    let time = start.elapsed() * MIN_SHRINK_SCHEDULES;
    let time = time.min(config.run_timeout.saturating_mul(MAX_SHRINK_TIMEOUTS));

    let usual = config.limit(start, SHRINK_BUDGET, MAX_SHRINK_SCHEDULES);
    Limit { deadline: usual.deadline.map(|deadline| deadline.max(start + time)), ..usual }
}
