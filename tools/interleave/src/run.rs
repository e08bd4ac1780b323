//! What a search asks of the scheduler, and what it gets back.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::plan::{ExtraPoints, Plan, Switch};
use crate::record::{Entry, Mode, Stack};

/// The settings that the runs of a search share.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rules {
    /// Whether these are the rules of [`holds`](crate::holds), and not the more lenient ones of
    /// [`explore`](crate::search::explore), which lists the differences.
    pub(crate) is_adversarial: bool,
    /// How long one run may take in real time.
    pub(crate) timeout: Option<Duration>,
    /// A run fails as a livelock if it has not ended after this number of steps. They count from
    /// the first that has several candidates.
    pub(crate) max_steps: Option<usize>,
}

/// A run that a search asks for.
#[derive(Clone, Debug, Default)]
pub(crate) struct Request {
    pub(crate) plan: Plan,
    /// Whether the plan is that of a [`Run`], which also lists the ends of time slices.
    pub(crate) is_complete: bool,
    pub(crate) mode: Mode,
    /// Of a long run, only the beginning and the steps near these are recorded.
    pub(crate) focus: Vec<usize>,
    /// Up to here the run must repeat an earlier one.
    pub(crate) prefix: Option<Prefix>,
    /// Asks for the branches after the prefix that cost at most this much.
    pub(crate) bound: Option<usize>,
}

/// The first steps of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Prefix {
    pub(crate) steps: usize,
    /// A hash of the candidates at all of these steps.
    pub(crate) fingerprint: u64,
}

/// A choice that a run could have made instead.
#[derive(Debug)]
pub(crate) struct Branch {
    pub(crate) prefix: Prefix,
    pub(crate) switch: Switch,
    /// The cost of all choices up to and including this one, in preemptions.
    pub(crate) cost: usize,
}

/// The result of a run.
#[derive(Debug, Default)]
pub(crate) struct Run {
    pub(crate) ending: Ending,
    /// The switches that were really taken. This plan repeats the run.
    pub(crate) plan: Plan,
    /// Whether the schedule has the fewest possible preemptions, so that shrinking cannot help.
    pub(crate) is_minimal: bool,
    /// The number of this run in the search that it has stopped, from 1. It is 0 if not known.
    pub(crate) index: usize,
    pub(crate) steps: usize,
    pub(crate) preemptions: usize,
    /// The steps of the first few preemptions.
    pub(crate) preempted_at: Vec<usize>,
    /// The number of steps that chose among several ready threads, or among several values.
    pub(crate) choices: usize,
    /// The number of threads that were started, including the main thread.
    pub(crate) threads: usize,
    /// Whether the scheduler had several threads to consider outside of [`calm`](crate::calm).
    pub(crate) is_concurrent: bool,
    /// A hash of the candidates at all steps.
    pub(crate) fingerprint: u64,
    /// The extra switch points of the plan, and those that this run has turned out to need.
    pub(crate) extra_points: ExtraPoints,
    pub(crate) branches: Vec<Branch>,
    /// Whether a branch was left out because it exceeds the bound.
    pub(crate) exceeded_bound: bool,
    /// The threads that are blocked forever, if the run has failed because of that.
    pub(crate) deadlocked: Vec<usize>,
    /// The log and the names that threads were given are empty unless the run was recorded.
    pub(crate) log: Vec<Entry>,
    pub(crate) names: BTreeMap<usize, String>,
}

impl Run {
    /// Returns this run as the one that stops a search after `passed` others.
    pub(crate) fn after(self, passed: usize) -> Box<Self> {
        Box::new(Self { index: passed + 1, ..self })
    }

    /// Returns the message of a run that has failed.
    pub(crate) fn failure(&self) -> Option<&str> {
        match &self.ending {
            Ending::Failed(message) | Ending::Livelock(message) => Some(message),
            _ => None,
        }
    }
}

/// How a run has ended.
#[derive(Debug, Default, PartialEq)]
pub(crate) enum Ending {
    #[default]
    Passed,
    /// The scenario panicked, deadlocked or did not end, with this message.
    Failed(String),
    /// The run has exceeded [`Rules::max_steps`], as this message says.
    Livelock(String),
    TimedOut,
    /// The run did not repeat its prefix. The stack shows where that was noticed.
    Diverged(Stack),
}
