//! Runs a test repeatedly, cancelling its marked futures at a different point each time.
//!
//! A *stop* cancels or stalls a marked future at one point, and a *plan* lists the stops of one
//! run.
//!
//! The first run stops nothing, and reports every stop that it could have made. Each of those
//! becomes the plan of another run, which reports the stops that could follow, and so on up to the
//! bound. The search is breadth first, so a failure has as few cancellations as possible.

use std::collections::{BTreeSet, HashSet, VecDeque};
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;
use std::{env, fmt, thread};

use crate::plan::{Moment, Plan};
use crate::record::Record;
use crate::run;
use crate::stack::{Stack, await_chain};
use crate::trace;

const BOUND_VARIABLE: &str = "CANCEL_ANYWHERE_BOUND";
const REPLAY_VARIABLE: &str = "CANCEL_ANYWHERE_REPLAY";

/// On the real clock, a fast reply can make an await ready in one run although it waits in most.
/// So the first run is made this number of times, and a run whose future did not wait as planned
/// gets up to this number of attempts.
const REAL_CLOCK_ATTEMPTS: usize = 5;

/// Runs the test once for every point at which a marked future can stop, on a paused clock.
///
/// This is short for `Checker::new().holds(test)`.
///
/// # Panics
///
/// With a trace, if a run panics or hangs. Also if no marked future ran.
#[track_caller]
pub fn holds(test: impl AsyncFn() + Send + Sync + 'static) {
    Checker::new().holds(test);
}

/// The settings for a check.
#[derive(Clone, Copy, Debug)]
#[must_use = "nothing is checked until you call `holds` or `run`"]
pub struct Checker {
    bound: usize,
    paused: bool,
    timeout: Duration,
}

/// What a successful check covered.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Coverage {
    /// How many times the test ran.
    pub runs: usize,
    /// The awaits at which a future was stopped, such as `bank.rs:42`, or `None` if the build has
    /// no line tables.
    pub await_points: Option<BTreeSet<String>>,
}

/// A failed check. It is displayed as a trace and a command that replays the run.
#[derive(Clone)]
pub struct Failure(String);

impl Checker {
    /// Creates a checker with a paused clock, a timeout of 10 seconds and a bound of 1.
    ///
    /// The environment variable `CANCEL_ANYWHERE_BOUND` sets another default for the bound.
    ///
    /// # Panics
    ///
    /// If that variable is not a positive number.
    pub fn new() -> Self {
        let checker = Self { bound: 1, paused: true, timeout: Duration::from_secs(10) };
        let Ok(text) = env::var(BOUND_VARIABLE) else { return checker };
        let Ok(bound) = text.parse() else { panic!("{BOUND_VARIABLE} is not a number: {text:?}") };
        checker.bound(bound)
    }

    /// Sets how many futures one run may cancel or stall.
    ///
    /// If a test takes `n` runs with a bound of 1, it takes up to `n * n` with a bound of 2.
    ///
    /// # Panics
    ///
    /// If `bound` is 0, because nothing would be checked.
    pub fn bound(self, bound: usize) -> Self {
        assert!(bound > 0, "the bound must allow at least one cancellation");
        Self { bound, ..self }
    }

    /// Uses the real clock, for a test that waits for sockets or for other threads.
    ///
    /// A paused clock jumps ahead whenever all tasks are waiting, so such a test would seem to
    /// hang. Whether an await waits now depends on timing, so some runs are made several times.
    pub fn real_clock(self) -> Self {
        Self { paused: false, ..self }
    }

    /// Sets how much real time one run may take before it counts as a hang.
    ///
    /// # Panics
    ///
    /// If `timeout` is zero.
    pub fn timeout(self, timeout: Duration) -> Self {
        assert!(!timeout.is_zero(), "the timeout must be longer than zero");
        Self { timeout, ..self }
    }

    /// Checks the test and prints what was covered.
    ///
    /// # Panics
    ///
    /// If [`run`](Self::run) returns an error.
    #[track_caller]
    pub fn holds(self, test: impl AsyncFn() + Send + Sync + 'static) {
        match self.run(test) {
            Ok(coverage) => println!("{coverage}"),
            Err(failure) => panic!("{failure}"),
        }
    }

    /// Runs the test once for every point at which a marked future can stop.
    ///
    /// If `CANCEL_ANYWHERE_REPLAY` is set, it makes only the run that this variable describes.
    ///
    /// # Errors
    ///
    /// If a run hangs, if one of its tasks panics, or if no marked future ran.
    ///
    /// # Panics
    ///
    /// If `CANCEL_ANYWHERE_REPLAY` is not a value that a failure has printed.
    pub fn run(self, test: impl AsyncFn() + Send + Sync + 'static) -> Result<Coverage, Failure> {
        let test = Arc::new(test);
        let replay = plan_to_replay();
        let bound = if replay.is_some() { 0 } else { self.bound };
        let attempts = if self.paused { 1 } else { REAL_CLOCK_ATTEMPTS };

        let mut queue =
            VecDeque::from([QueuedRun { plan: replay.unwrap_or_default(), attempt: 1 }]);
        let mut known_plans = HashSet::new();
        let mut stacks_at_stops = HashSet::new();
        let mut runs = 0;
        while let Some(QueuedRun { plan, attempt }) = queue.pop_front() {
            let record = run::execute(Arc::clone(&test), plan.clone(), self.paused, self.timeout);
            runs += 1;
            if record.problem.is_some() {
                return Err(Failure::of_run(runs, &plan, &record));
            }
            if runs == 1 && record.offered.is_empty() && record.events.is_empty() {
                return Err(Failure::nothing_marked());
            }

            // Queue one longer plan for each stop that could follow. Skip that if a future finished
            // instead of stopping as planned, because this run then only repeated an earlier one.
            let followed_plan = record.events.len() == plan.stops.len();
            if followed_plan && plan.stops.len() < bound {
                for next in record.offered.iter().filter_map(|&stop| plan.followed_by(stop)) {
                    let is_new = known_plans.insert(next.clone());
                    if is_new {
                        queue.push_back(QueuedRun { plan: next, attempt: 1 });
                    }
                }
            }

            // On the real clock, the same plan can reach other awaits when it runs again.
            let should_repeat = match plan.stops.last() {
                // Repeating the run without stops finds the awaits that wait only sometimes.
                None => true,
                // Retry a missed stop, unless it is a forced yield. Many of those are offered where
                // there is no await, so they can never be reached.
                Some(stop) => !followed_plan && stop.budget.is_none(),
            };
            if should_repeat && attempt < attempts {
                queue.push_front(QueuedRun { plan, attempt: attempt + 1 });
            }

            for event in record.events {
                if event.stop.moment != Moment::BeforeFirstPoll && !event.stacks.is_empty() {
                    stacks_at_stops.insert(event.stacks);
                }
            }
        }
        Ok(Coverage { runs, await_points: await_points(&stacks_at_stops) })
    }
}

impl Default for Checker {
    fn default() -> Self {
        Self::new()
    }
}

/// A run that the search has yet to make.
struct QueuedRun {
    plan: Plan,
    /// Starts at 1. Only on the real clock is a plan tried more than once.
    attempt: usize,
}

fn plan_to_replay() -> Option<Plan> {
    let text = env::var(REPLAY_VARIABLE).ok()?;
    let plan = Plan::parse(&text);
    assert!(plan.is_some(), "{REPLAY_VARIABLE} is not a value that a failure printed: {text:?}");
    plan
}

/// Returns the innermost await of each stop, or `None` if none of them has a known source line.
fn await_points(stops: &HashSet<Vec<Stack>>) -> Option<BTreeSet<String>> {
    let innermost = stops.iter().filter_map(|stacks| await_chain(stacks).pop());
    let points: BTreeSet<_> = innermost.map(|line| line.location).collect();
    (stops.is_empty() || !points.is_empty()).then_some(points)
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plural = |count| if count == 1 { "" } else { "s" };
        write!(f, "{} run{} passed", self.runs, plural(self.runs))?;
        let Some(points) = &self.await_points else {
            return write!(f, ".\n{}", trace::NO_LINE_TABLES);
        };
        write!(f, ", covering {} await point{}", points.len(), plural(points.len()))?;
        for (index, point) in points.iter().enumerate() {
            let separator = if index == 0 { ':' } else { ',' };
            write!(f, "{separator} {point}")?;
        }
        Ok(())
    }
}

impl Failure {
    fn of_run(number: usize, plan: &Plan, record: &Record) -> Self {
        let cause = if record.events.is_empty() { ", before any future was stopped" } else { "" };
        let trace = trace::render(record);
        let replay = replay_instructions(plan);
        Self(format!("Run {number} failed{cause}:\n\n{trace}\n{replay}"))
    }

    fn nothing_marked() -> Self {
        Self(
            "Nothing was checked, because no marked future ran. Wrap the future under test in \
             `cancel_anywhere(..)` and await it."
                .to_owned(),
        )
    }
}

fn replay_instructions(plan: &Plan) -> String {
    let setting = format!("{REPLAY_VARIABLE}={plan}");
    // The test harness names each thread after its test.
    let thread = thread::current();
    let Some(test) = thread.name().filter(|&name| name != "main") else {
        return format!("To replay this run, set {setting}");
    };
    let package = env::var("CARGO_PKG_NAME").map(|name| format!(" -p {name}")).unwrap_or_default();
    format!("To replay this run:\n{setting} cargo test{package} -- --exact {test}")
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The same as `Display`, so that `unwrap` prints a readable trace.
impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Error for Failure {}
