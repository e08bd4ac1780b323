//! Explores one existing test for `cargo interleave`, which starts a process for each test.
//!
//! The process that calls [`run`] never runs the test itself, so its statics stay as they were at
//! the start, and every child that it forks begins from there. One child first tries the whole
//! search, which is the fast way. Everything else gets a new child for every run: a test that keeps
//! state between runs, a long one whose runs are cut off, and the explanation of a failure.
//!
//! This module needs Linux and glibc, and the command refuses every other target.

mod crash;
pub(crate) mod heap;
mod interpose;
mod net;
pub mod parking_lot_core;
mod process;
pub mod tokio;
pub mod yields;

use std::fmt::Debug;
use std::hint::black_box;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::time::Duration;
use std::{env, fs};

/// The built-in attribute, which the checker's `#[test]` expands to.
pub use std::prelude::v1::test;

use crate::models::panics::message_of;
use crate::record::Mode;
use crate::schedule::Explanation;
use crate::scheduler::{Ending, Length, Run};
use crate::search::{self, Config, FIRST_RUNS, Outcome, Scenario};
use crate::{Schedule, executor, stopwatch, tasks, threads_may_panic};
use process::{in_child, report};

/// The exit code of a replay that fails, which is that of a failed `cargo test`.
const TEST_FAILED: i32 = 101;

/// What a test can return.
pub trait TestResult {
    /// Panics if this value means that the test failed.
    fn assert_success(self);
}

impl TestResult for () {
    fn assert_success(self) {}
}

impl TestResult for std::process::ExitCode {
    fn assert_success(self) {
        assert!(self == Self::SUCCESS, "the test returned {self:?}");
    }
}

impl<T: TestResult, E: Debug> TestResult for Result<T, E> {
    fn assert_success(self) {
        match self {
            Ok(value) => value.assert_success(),
            Err(error) => panic!("the test returned Err({error:?})"),
        }
    }
}

/// Explores `test`, reports the result and ends the process.
///
/// For a `#[should_panic]` test, `expected_panic` is the text that the message must contain.
pub fn run<T: TestResult + 'static>(test: fn() -> T, expected_panic: Option<&'static str>) {
    let scenario: Scenario = Arc::new(move || {
        interpose::reset();
        net::reset();
        parking_lot_core::reset();
        tokio::reset();
        yields::reset();
        process::clear_error_output();
        crash::install_handler();
        heap::reset();
        threads_may_panic();
        match expected_panic {
            Some(expected) => assert_panics(test, expected),
            None => test().assert_success(),
        }
        heap::check_writes();
    });

    let defaults = Config::default();
    let config = Config {
        budget: seconds("INTERLEAVE_BUDGET").unwrap_or(defaults.budget),
        run_timeout: seconds("INTERLEAVE_RUN_TIMEOUT").unwrap_or(defaults.run_timeout),
        max_delay: seconds("INTERLEAVE_MAX_DELAY").unwrap_or(defaults.max_delay),
        ..defaults
    };
    if let Ok(id) = env::var("INTERLEAVE_REPLAY") {
        // A long ID is passed as the name of a file.
        replay(&config, fs::read_to_string(&id).unwrap_or(id).trim(), &scenario);
    }
    process::prepare(&config);

    // Make one allocation to see whether the global allocator uses the checker's primitives. The
    // checker's own allocations would then switch threads, or change what the allocator counts.
    let allocator_is_instrumented = tasks::is_instrumented(|| drop(black_box(Box::new(0_u8))));
    if allocator_is_instrumented {
        skip("its global allocator uses atomics or thread-locals");
    }

    let last_run = search_in_one_process(&config, &scenario);

    let config = Config { isolate: Some(in_child), ..config };
    let start = stopwatch::now();
    let outcome = match last_run.and_then(|run| check_in_new_process(&config, &scenario, run)) {
        Some(run) => search::follow_up(&config, &scenario, run),
        None => search::explore(&config, &scenario),
    };
    report_outcome(start, &outcome);
}

/// Ends the test as skipped, because it does something that the checker cannot control.
pub fn skip(reason: &str) -> ! {
    report(&["skipped", reason])
}

/// Reads a number of seconds from an environment variable.
fn seconds(variable: &str) -> Option<Duration> {
    let seconds = env::var(variable).ok()?.parse().ok()?;
    Some(Duration::from_secs_f64(seconds))
}

fn assert_panics<T>(test: fn() -> T, expected: &str) {
    let Err(payload) = catch_unwind(test) else { panic!("the test did not panic as expected") };
    let message = message_of(&*payload);
    assert!(message.contains(expected), "the panic {message:?} does not contain {expected:?}");
}

/// Reports that the test has passed and ends the process, or else returns the run that has stopped
/// the search. There is none if the runs differ, or if the process has died without a trace.
fn search_in_one_process(config: &Config, scenario: &Scenario) -> Option<Run> {
    let result = in_child(&mut || match search::explore_short(config, scenario) {
        Ok(Outcome::Nondeterministic(_)) => Vec::new(),
        Ok(outcome) => report_outcome(Duration::ZERO, &outcome), // A child starts at zero.
        Err(run) => encode(&run),
    });
    let bytes = result.inspect_err(|reason| report_unrepeated(reason)).ok()?;
    borsh::from_slice(&bytes).ok()
}

/// Returns the run that has stopped a search, unless state that earlier runs left behind is to blame.
fn check_in_new_process(config: &Config, scenario: &Scenario, run: Run) -> Option<Run> {
    let Some(message) = run.failure() else {
        let is_long = !matches!(run.ending, Ending::Diverged(_));
        return is_long.then_some(run);
    };

    let executor = config.executor(scenario).with_length(run.reached.unwrap_or(Length::Unlimited));
    let is_first = run.index == 1;
    if is_first || executor.run_plan(run.plan.clone(), Mode::Searching).ending != Ending::Passed {
        return Some(run);
    }
    // A test with a static usually fails in its second run, which is no news.
    if run.index != FIRST_RUNS {
        report_unrepeated(message);
    }
    None
}

/// Reports a failure of the shared process. It stands unless a new process fails too.
fn report_unrepeated(message: &str) {
    let message = message.lines().next().unwrap_or_default();
    let text = format!("it failed only in a process that had run it before: {message}");
    process::send(&["unclear", &text]);
}

fn encode(run: &Run) -> Vec<u8> {
    borsh::to_vec(run).expect("writing to a vector does not fail")
}

/// Ends a process that has crashed during `run`.
fn end_with_crash(run: Option<Run>) -> ! {
    match run {
        Some(run) if process::is_exploring() => process::finish_child(&encode(&run)),
        Some(run) => end_replay(Schedule::of(run, 1)),
        None => std::process::abort(),
    }
}

/// Ends a child whose run was stopped in the middle, instead of letting shuttle clean it up.
///
/// That would drop the closures of threads that have not started, and such a `Drop` can spin forever
/// on a lock that a stopped thread holds.
pub(crate) fn end_at_limit() {
    if process::is_exploring()
        && let Some(run) = executor::abandon_run(Ending::Passed)
    {
        process::finish_child(&encode(&run));
    }
}

/// Reports a failure before it is shrunk and recorded, so that nothing in those runs can hide it.
pub(crate) fn report_early(run: &Run) {
    if run.index == 1 {
        return; // The first schedule may yet turn out to need something that the checker lacks.
    }
    let message = run.failure().unwrap_or_default();
    let preemptions = run.preemptions.to_string();
    process::send(&["failed", &preemptions, &run.plan.to_string(), message, message]);
}

/// Reports the outcome of a search that began at the stopwatch reading `start`.
fn report_outcome(start: Duration, outcome: &Outcome) -> ! {
    match outcome {
        Outcome::SingleThreaded if tokio::could_switch_flavor() => report(&["current-thread"]),
        Outcome::SingleThreaded => report(&["single-threaded"]),
        Outcome::Exhaustive { schedules, preemptions } => {
            report(&["exhaustive", &schedules.to_string(), &preemptions.to_string()])
        }
        Outcome::Random { schedules } => report(&[
            "random",
            &schedules.to_string(),
            &stopwatch::since(start).as_millis().to_string(),
        ]),
        Outcome::Beginning { schedules, whole } => {
            report(&["beginning", &schedules.to_string(), &whole.to_string()])
        }
        Outcome::Failed(schedule) => report_failure(schedule),
        Outcome::Unclear(text) => report(&["unclear", text]),
        Outcome::Nondeterministic(difference) => {
            skip(&format!("it is not deterministic: {difference}"))
        }
        Outcome::TooSlow => report(&["too-slow"]),
    }
}

fn report_failure(schedule: &Schedule) -> ! {
    if schedule.index() == 1
        && let Some(reason) = net::limitation(schedule)
    {
        report(&["skipped", &reason]);
    }
    let Explanation { short, full } = explanation(schedule);
    report(&["failed", &schedule.preemptions().to_string(), &schedule.id(), &short, &full])
}

/// Returns the trace of a failure, and says so if a value in it comes from freed memory.
fn explanation(schedule: &Schedule) -> Explanation {
    let mut explanation = schedule.explain();
    if heap::mentions_poison(schedule.message()) {
        explanation.short +=
            "\nThe checker fills freed memory with 0xde, so this is a use after free.";
    }
    explanation
}

/// Runs one schedule in this process, where a debugger can follow it.
fn replay(config: &Config, id: &str, scenario: &Scenario) -> ! {
    let test = Arc::clone(scenario);
    let scenario: Scenario = Arc::new(move || {
        if let Err(payload) = catch_unwind(AssertUnwindSafe(&*test)) {
            // The panic has been printed. Shuttle would report it again, in its own terms.
            process::close_stderr();
            resume_unwind(payload);
        }
    });

    match search::replay(config, id, &scenario) {
        Ok(failure) => end_replay(failure),
        Err(error) => {
            eprintln!("error: {error}");
            std::process::exit(1)
        }
    }
}

fn end_replay(failure: Option<Schedule>) -> ! {
    let Some(schedule) = failure else {
        println!(
            "\nThe test passes under this schedule. If you have changed the code, explore it again."
        );
        std::process::exit(0)
    };
    println!("\n{}", explanation(&schedule).short);
    std::process::exit(TEST_FAILED)
}
