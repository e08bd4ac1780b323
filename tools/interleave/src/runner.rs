//! Explores one existing test for `cargo interleave`, which starts a process for each test.
//!
//! The process that calls [`run`] never runs the test itself, so its statics stay as they were at
//! the start, and every child that it forks begins from there. One child first tries the whole
//! search, which is the fast way. If the test turns out to keep state between runs, the search is
//! repeated with a new child for every run.

#[cfg(target_os = "linux")]
mod interpose;
#[cfg(target_os = "linux")]
mod net;
pub mod parking_lot_core;
mod process;
pub mod tokio;
pub mod yields;

use std::env;
use std::fmt::Debug;
use std::hint::black_box;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::time::Duration;

/// The built-in attribute, which the checker's `#[test]` expands to.
pub use std::prelude::v1::test;

use crate::models::panics::message_of;
use crate::record::Action;
use crate::search::{self, Config, Outcome, Scenario};
use crate::{Schedule, stopwatch, tasks, threads_may_panic};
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
        #[cfg(target_os = "linux")]
        interpose::reset();
        #[cfg(target_os = "linux")]
        net::reset();
        parking_lot_core::reset();
        tokio::reset();
        yields::reset();
        threads_may_panic();
        match expected_panic {
            Some(expected) => assert_panics(test, expected),
            None => test().assert_success(),
        }
    });
    if let Ok(id) = env::var("INTERLEAVE_REPLAY") {
        replay(&id, &scenario);
    }

    let defaults = Config::default();
    let mut config = Config {
        budget: seconds("INTERLEAVE_BUDGET").unwrap_or(defaults.budget),
        run_timeout: seconds("INTERLEAVE_RUN_TIMEOUT").unwrap_or(defaults.run_timeout),
        ..defaults
    };
    process::prepare(&config);

    // Make one allocation to see whether the global allocator uses the checker's primitives. The
    // checker's own allocations would then switch threads, or change what the allocator counts.
    let allocator_is_instrumented = tasks::is_instrumented(|| drop(black_box(Box::new(0_u8))));
    if allocator_is_instrumented {
        skip("its global allocator uses atomics or thread-locals");
    }

    search_in_one_process(&config, &scenario);

    // A conclusive search ends the process. This one has returned, so search again with a new child
    // for every run.
    config.isolate = Some(in_child);
    let start = stopwatch::now();
    let outcome = search::explore(&config, &scenario);
    report_outcome(&config, start, &outcome);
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

/// Reports the test's result and ends the process, or returns if every run needs a new process.
fn search_in_one_process(config: &Config, scenario: &Scenario) {
    // The child reports a success itself. Otherwise it returns the ID of a failing schedule, if any.
    let failing_id = in_child(&mut || match search::explore(config, scenario) {
        Outcome::Failed(schedule) => schedule.id().into_bytes(),
        Outcome::Nondeterministic(_) => Vec::new(),
        outcome => report_outcome(config, Duration::ZERO, &outcome), // A child starts at zero.
    });
    let Ok(id) = failing_id.as_deref().map(String::from_utf8_lossy) else { return };
    if id.is_empty() {
        return;
    }

    // Replay the failure in a new process, because it may be due to state that earlier runs left
    // behind. If it occurs again, the child reports it and this call does not return.
    _ = in_child(&mut || match search::replay(config, &id, scenario) {
        Ok(Some(schedule)) => report_failure(&schedule),
        _ => Vec::new(),
    });
}

/// Reports the outcome of a search that began at the stopwatch reading `start`.
fn report_outcome(config: &Config, start: Duration, outcome: &Outcome) -> ! {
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
        Outcome::Failed(schedule) => report_failure(schedule),
        Outcome::Nondeterministic(difference) => {
            skip(&format!("it is not deterministic: {difference}"))
        }
        Outcome::TooSlow => report(&["too-slow", &config.run_timeout.as_secs_f64().to_string()]),
    }
}

/// Reports a failure, with the places at which `cargo interleave confirm` should pause a thread.
fn report_failure(schedule: &Schedule) -> ! {
    #[cfg(target_os = "linux")]
    net::excuses::report_excuse(schedule);
    let mut fields = vec![
        "failed".to_owned(),
        schedule.preemptions().to_string(),
        schedule.id(),
        schedule.trace_with_next_calls().replace('\0', "\\0"), // NUL separates the fields.
    ];
    for point in schedule.preemption_points() {
        let pause = format!("{}:{}:{}", point.file.display(), point.line, point.column);
        if !fields.contains(&pause) {
            fields.push(pause);
        }
    }
    for entry in schedule.log() {
        if let Action::Deviation { confirm, .. } = &entry.action {
            fields.push(confirm.clone());
        }
    }
    report(&fields.iter().map(String::as_str).collect::<Vec<_>>())
}

/// Runs one schedule in this process, where a debugger can follow it.
fn replay(id: &str, scenario: &Scenario) -> ! {
    let test = Arc::clone(scenario);
    let scenario: Scenario = Arc::new(move || {
        if let Err(payload) = catch_unwind(AssertUnwindSafe(&*test)) {
            // The panic has been printed. Shuttle would report it again, in its own terms.
            process::close_stderr();
            resume_unwind(payload);
        }
    });

    match search::replay(&Config::default(), id, &scenario) {
        Ok(Some(schedule)) => {
            println!("\n{}", schedule.trace_with_next_calls());
            std::process::exit(TEST_FAILED)
        }
        Ok(None) => {
            println!(
                "\nThe test passes under this schedule. If you have changed the code, explore it again."
            );
            std::process::exit(0)
        }
        Err(error) => {
            eprintln!("error: {error}");
            std::process::exit(1)
        }
    }
}
