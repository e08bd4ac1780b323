//! Explores one existing test for `cargo interleave`, which starts a process for each test.
//!
//! The process that calls [`run`] never runs the test itself, so its statics stay as they were at
//! the start, and every child that it forks begins from there. There are two searches.
//!
//! 1. One child makes all runs. That is many times faster, and finds most failures. But its runs
//!    share the test's statics, which can hide a bug, so this search never decides that a test passes.
//! 2. Each run gets a new child. Only these runs are counted in the result. Long tests are explored
//!    in this way too, and failures are repeated, shrunk and recorded.
//!
//! This module needs Linux and glibc, and the command refuses every other target.

mod caveats;
mod crash;
mod files;
pub mod futures;
mod interpose;
mod net;
pub mod parking_lot_core;
mod process;
mod report;
pub mod tokio;
pub mod yields;

use std::fmt::Debug;
use std::hint::black_box;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use std::{env, fs, io};

/// The built-in attribute, which the checker's `#[test]` expands to.
pub use std::prelude::v1::test;

use crate::models::panics::{has_panicked, message_of, threads_may_panic};
use crate::record::Mode;
use crate::run::{Ending, Length, Run};
use crate::search::{self, Config, FIRST_RUNS, Outcome, Scenario};
use crate::{environment, executor, heap, stopwatch, tasks};
use caveats::Fact;
use crash::skip;
use report::{end_replay, report_early, report_failure, report_outcome};

/// The checker gives up on a run after this long, plus a multiple of the run timeout. One that
/// reaches switch points often enough is stopped by the scheduler before that.
const GIVE_UP_BASE: Duration = Duration::from_secs(5);
const GIVE_UP_FACTOR: u32 = 5;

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
    let defaults = Config::default();
    let config = Config {
        budget: seconds("INTERLEAVE_BUDGET").unwrap_or(defaults.budget),
        run_timeout: seconds("INTERLEAVE_RUN_TIMEOUT").unwrap_or(defaults.run_timeout),
        max_delay: seconds("INTERLEAVE_MAX_DELAY").unwrap_or(defaults.max_delay),
        seed: environment::number("INTERLEAVE_SEED", defaults.seed),
        ..defaults
    };
    let timeout = GIVE_UP_BASE + GIVE_UP_FACTOR * config.run_timeout;
    let scenario: Scenario = Arc::new(move || {
        start_run(timeout, config.budget);
        match expected_panic {
            Some(expected) => assert_panics(test, expected),
            None => test().assert_success(),
        }
        if expected_panic.is_none() && has_panicked() {
            Fact::SurvivedPanic.note();
        }
        heap::check_writes();
    });

    if let Ok(id) = env::var("INTERLEAVE_REPLAY") {
        require_folder(files::prepare());
        // A long ID is passed as the name of a file.
        replay(&config, fs::read_to_string(&id).unwrap_or(id).trim(), &scenario);
    }
    process::prepare();
    require_folder(files::prepare());
    executor::AT_EARLY_END.get_or_init(|| crash::end_early);

    // Make one allocation to see whether the global allocator uses the checker's primitives. The
    // checker's own allocations would then switch threads, or change what the allocator counts.
    let allocator_is_instrumented = tasks::is_instrumented(|| drop(black_box(Box::new(0_u8))));
    if allocator_is_instrumented {
        skip("its global allocator uses atomics or thread-locals");
    }

    let last_run = search_in_one_process(&config, &scenario);

    let config = Config { isolate: Some(in_child), ..config };
    let start = stopwatch::now();
    let result = match last_run.and_then(|run| check_in_new_process(&config, &scenario, run)) {
        Some(run) => Err(Box::new(run)),
        None => search::explore_short(&config, &scenario),
    };
    let run = match result.or_else(|run| search::follow_up(&config, &scenario, run)) {
        Ok(outcome) => report_outcome(start, &outcome),
        Err(run) => *run,
    };

    // The first schedule may fail only because it needs something that the checker lacks.
    if run.index == 1
        && let Some(failure) = run.failure()
        && let Some(reason) = net::limitation(failure)
    {
        let failure = failure.lines().next().unwrap_or_default();
        process::report(&["unclear", &format!("it failed, perhaps because {reason}: {failure}")]);
    }
    report_early(&run);
    report_failure(&search::failure::explain(&config, &scenario, run));
}

/// Resets what the runner knows about the previous run, if this process has made one.
fn start_run(timeout: Duration, budget: Duration) {
    static HAS_RUN: AtomicBool = AtomicBool::new(false);
    let has_run = HAS_RUN.swap(true, Relaxed);
    if has_run {
        process::note_pass(); // Any other ending would have stopped the search.
    }
    if files::has_written() {
        // Files may still be open or locked, so leave the other runs to the second search.
        process::finish_child(&[]);
    }
    interpose::reset();
    net::reset();
    parking_lot_core::reset();
    tokio::reset();
    yields::reset();
    process::clear_error_output();
    crash::install_handler();
    if process::is_exploring() {
        crash::start_timer(timeout, budget);
    }
    heap::reset(crash::end);
    threads_may_panic();
}

/// Runs `work` in a child that starts with untouched statics and an empty temporary folder.
fn in_child(work: &mut dyn FnMut() -> Vec<u8>) -> Result<Vec<u8>, String> {
    require_folder(files::clear());
    process::in_child(work)
}

fn require_folder(result: io::Result<()>) {
    if let Err(error) = result {
        process::report(&["unclear", &format!("it got no empty temporary folder: {error}")]);
    }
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

/// Makes the first search, and returns the run that has stopped it, if there is one.
fn search_in_one_process(config: &Config, scenario: &Scenario) -> Option<Run> {
    let result = in_child(&mut || {
        process::reuse();
        match search::explore_short(config, scenario) {
            // This outcome comes from the first run alone, so no second search is needed.
            Ok(outcome @ Outcome::SingleThreaded) => report_outcome(Duration::ZERO, &outcome),
            Ok(_) => Vec::new(),
            Err(run) => process::encode(&run),
        }
    });
    let bytes = result.inspect_err(|reason| report_unrepeated(reason)).ok()?;
    borsh::from_slice(&bytes).ok()
}

/// Returns the run that has stopped a search, unless state that earlier runs left behind is to blame.
fn check_in_new_process(config: &Config, scenario: &Scenario, run: Run) -> Option<Run> {
    let Some(message) = run.failure() else {
        if let Some(shared) = process::shared() {
            shared.has_passed_beginning.store(run.ending == Ending::Passed, Relaxed);
        }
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
    let text = format!(
        "it failed only in a process that had run it before, probably because of a static: {message}"
    );
    process::send(&["unclear", &text]);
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
