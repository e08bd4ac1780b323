//! Notices what keeps a test from showing a race, so that its `ok` can say what to try next.

use std::sync::atomic::Ordering::Relaxed;

use super::process;

/// Something that at least one run of the test has done.
#[derive(Clone, Copy)]
pub(super) enum Fact {
    BuiltRuntime,
    /// The test's own runtime has only one thread for its tasks.
    OneWorker,
    PausedTime,
    SpawnedTask,
    /// It has passed something other than a task's handle to `join!` or `try_join!`.
    JoinedCall,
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
pub(super) fn send() {
    let caveat = |text| process::send(&["caveat", text]);
    if Fact::OneWorker.holds() && Fact::PausedTime.holds() {
        caveat("tokio ran on one thread (try --multi-thread, without pausing time)");
    } else if Fact::OneWorker.holds() {
        caveat("tokio ran on one thread (try --multi-thread)");
    }

    let has_one_task = Fact::BuiltRuntime.holds() && !Fact::SpawnedTask.holds();
    if has_one_task || Fact::JoinedCall.holds() {
        caveat("calls in one task never run in parallel (spawn each call)");
    }
    if Fact::WroteFile.holds() {
        caveat("races on its files were not explored");
    }
}
