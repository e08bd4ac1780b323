//! Notices what keeps a test from showing a race, so that its `ok` can say what to try next.

use std::sync::atomic::Ordering::Relaxed;

use super::process;
use crate::search::Outcome;

/// Something that at least one run of the test has done.
#[derive(Clone, Copy)]
pub(super) enum Fact {
    BuiltRuntime,
    /// The test's own runtime has only one thread for its tasks.
    OneWorker,
    PausedTime,
    /// It has spawned a task before another one had ended, or has called `spawn_blocking`.
    OverlappedTasks,
    /// It has passed something other than a task's handle to `join!` or `try_join!`.
    JoinedCall,
    SurvivedPanic,
    WroteFile,
}

impl Fact {
    pub(super) fn note(self) {
        if let Some(shared) = process::shared() {
            shared.facts.fetch_or(1 << self as u8, Relaxed);
        }
    }

    fn holds(self) -> bool {
        process::shared().is_some_and(|shared| shared.facts.load(Relaxed) & (1 << self as u8) != 0)
    }
}

/// Tells the command what the search has left out.
pub(super) fn send(outcome: &Outcome) {
    let caveat = |text| process::send(&["caveat", text]);
    if Fact::JoinedCall.holds() {
        caveat("the futures in a join! never run in parallel (spawn each call)");
    } else if Fact::BuiltRuntime.holds() && !Fact::OverlappedTasks.holds() {
        caveat("it never had two spawned tasks at once (spawn each call, then await them)");
    }
    if Fact::OneWorker.holds() && Fact::PausedTime.holds() {
        caveat("tokio ran on one thread (try --multi-thread, without pausing time)");
    } else if Fact::OneWorker.holds() {
        caveat("tokio ran on one thread (try --multi-thread)");
    }
    if matches!(outcome, Outcome::SingleThreaded) {
        return;
    }
    if Fact::SurvivedPanic.holds() {
        caveat(
            "a panic did not fail the test (if it should, unwrap the result of each JoinHandle)",
        );
    }
    if Fact::WroteFile.holds() {
        caveat("races on its files were not explored");
    }
}
