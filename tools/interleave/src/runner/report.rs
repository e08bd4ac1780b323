//! Words the result of a test for the command, whose own `report.rs` parses it, or for a replay.

use std::time::Duration;

use super::caveats;
use super::process::{self, report};
use crate::run::Run;
use crate::schedule::Schedule;
use crate::schedule::explanation::Explanation;
use crate::search::Outcome;
use crate::{heap, stopwatch};

/// The exit code of a replay that fails, which is that of a failed `cargo test`.
const TEST_FAILED: i32 = 101;

/// Reports a failure before it is shrunk and recorded, so that nothing in those runs can hide it.
pub(super) fn report_early(run: &Run) {
    let message = run.failure().unwrap_or_default();
    let preemptions = run.preemptions.to_string();
    process::send(&["failed", &preemptions, &run.plan.to_string(), message, message]);
}

/// Reports the outcome of a search that began at the stopwatch reading `start`.
pub(super) fn report_outcome(start: Duration, outcome: &Outcome) -> ! {
    caveats::send(outcome);
    match outcome {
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
            report(&["unclear", &format!("it is not deterministic: {difference}")])
        }
        Outcome::TooSlow => {
            report(&["unclear", "no run reached its end in time, so it may hang, or be too long"])
        }
    }
}

pub(super) fn report_failure(schedule: &Schedule) -> ! {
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

/// Prints the result of a replay, and ends the process.
pub(super) fn end_replay(failure: Option<Schedule>) -> ! {
    let Some(schedule) = failure else {
        println!(
            "\nThe test passes under this schedule. If you have changed the code, explore it again."
        );
        std::process::exit(0)
    };
    println!("\n{}", explanation(&schedule).short);
    std::process::exit(TEST_FAILED)
}
