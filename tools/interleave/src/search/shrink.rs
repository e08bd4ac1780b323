//! Turns a failing random schedule into one with as few preemptions as possible.
//!
//! A schedule is a list of switches, the places where it deviates from running each thread until it
//! blocks. A random one has many that do not matter, and they make its trace hard to read.

use super::systematic::Systematic;
use crate::executor::{Executor, Limit};
use crate::plan::Plan;
use crate::record::Mode;
use crate::run::Run;

/// First removes the switches that the failure does not need, and then searches systematically for
/// a failure with even fewer preemptions. `completed` is the number of preemptions up to which every schedule is known to pass.
pub(crate) fn shrink(
    executor: &Executor,
    failed: Run,
    completed: Option<usize>,
    limit: Limit,
) -> Run {
    let best = remove_switches(executor, failed, limit);

    let Some(bound) = best.preemptions.checked_sub(1) else { return best };
    if completed.is_some_and(|completed| completed >= bound) {
        return best;
    }
    let mut systematic = Systematic::new(bound, limit.runs, best.plan.extra_points);
    let simpler = executor.run_strategy(&mut systematic, limit);
    let is_better = |run: &Run| fails_alike(run, &best) && run.preemptions < best.preemptions;
    simpler.filter(is_better).unwrap_or(best)
}

/// Tries to leave out each half of the switches, then each quarter, and so on (delta debugging).
///
/// It starts at the end, because leaving out later switches does not change what earlier ones do.
fn remove_switches(executor: &Executor, mut best: Run, limit: Limit) -> Run {
    // Fewer preemptions are better. The number of switches breaks a tie.
    let size = |run: &Run| (run.preemptions, run.plan.switches.len());
    let mut runs = 0;
    let mut chunk = best.plan.switches.len().div_ceil(2);
    while chunk > 0 {
        let size_before = size(&best);
        let mut end = best.plan.switches.len();
        while end > 0 {
            if limit.is_reached(runs) {
                return best;
            }
            runs += 1;

            let start = end.saturating_sub(chunk);
            let mut switches = best.plan.switches.clone();
            switches.drain(start..end);
            let run = executor.run_plan(Plan { switches, ..best.plan }, Mode::Searching);
            if fails_alike(&run, &best) && size(&run) < size(&best) {
                best = run;
            }
            end = start.min(best.plan.switches.len());
        }

        // A chunk size that has helped is tried again.
        if size(&best) == size_before {
            chunk /= 2;
        }
        chunk = chunk.min(best.plan.switches.len().div_ceil(2));
    }
    best
}

/// Returns whether two runs fail in the same way. The numbers in their messages may differ.
fn fails_alike(run: &Run, other: &Run) -> bool {
    let letters = |message: &str| -> String {
        message.chars().filter(|letter| letter.is_alphabetic()).collect()
    };
    run.failure().map(letters) == other.failure().map(letters)
}
