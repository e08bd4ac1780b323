//! The record of a run, which `run` writes and `trace` renders.

use std::time::Duration;

use crate::plan::Stop;
use crate::stack::Stack;

/// What has happened in a run.
#[derive(Clone, Default)]
pub(crate) struct Record {
    /// The number of starts and polls of marked futures so far.
    pub(crate) steps: usize,
    /// Whether the run uses a paused clock.
    pub(crate) paused: bool,
    /// The stops that this run could have made.
    pub(crate) offered: Vec<Stop>,
    /// The stops that it made.
    pub(crate) events: Vec<Event>,
    /// Where the test's main future was waiting after its last poll.
    pub(crate) waiting_at: Vec<Stack>,
    pub(crate) problem: Option<Problem>,
}

/// A stop that a run has made, with the call stacks at which its future was waiting.
#[derive(Clone)]
pub(crate) struct Event {
    pub(crate) stop: Stop,
    pub(crate) stacks: Vec<Stack>,
    /// `None` while the future is waiting for the moment of its stop.
    pub(crate) action: Option<Action>,
}

#[derive(Clone, Copy)]
pub(crate) enum Action {
    Cancel,
    Stall,
}

/// Why a run failed.
#[derive(Clone)]
pub(crate) enum Problem {
    Panic {
        location: String,
        message: String,
    },
    /// No task can run and no timer is set, so on a paused clock the test would hang forever.
    Idle,
    Timeout(Duration),
    /// The run timed out, and did not end even within the grace period.
    BlockedThread(Duration),
}
