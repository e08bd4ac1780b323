//! Checks a concurrent type against a sequential model of it, with random programs.
//!
//! A program is a list of rounds. In each round some threads make calls concurrently, until every
//! thread has finished or is blocked. Some order of the model's steps must then explain every
//! result and every blocked call. A call that is blocked at the end of a round has arrived before
//! all calls of later rounds, so a model can also require fairness.
//!
//! The idea comes from Lincheck. For an example, see `model.rs` and `programs.rs` in
//! `patterns/rw-lock/tests/schedules`.

mod callers;
mod history;
mod program;

use std::fmt::Debug;
use std::hash::Hash;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use crate::check::{explain, sample};
use crate::environment;
use crate::executor::Scenario;
use crate::models::panics::{catch_unwind, resume_unwind};
use crate::priorities::Rng;
pub use callers::Caller;
use program::Program;

/// The names of the threads that make calls.
const THREADS: [&str; 4] = ["A", "B", "C", "D"];

const PROGRAMS: usize = 300;
const DEEP_PROGRAMS: usize = 10_000;

/// The number of random schedules per program.
const SCHEDULES: usize = 6;

/// A shorter program gets more schedules, so that shrinking does not lose a rare failure.
const SHRINK_SCHEDULES: usize = 100;

/// What a type does, written as if only one thread ran at a time.
///
/// There are four threads, which are numbered from 0.
pub trait Model: Clone + Debug + Eq + Hash + Send + Sync + 'static {
    /// An operation and its arguments.
    type Call: Copy + Debug + Eq + Hash + Send + Sync;
    /// What a call returns.
    type Output: Copy + Debug + Eq + Hash + Send;

    /// If this is set, some rounds begin by advancing the clock this far. It never moves otherwise.
    const TICK: Option<Duration> = None;

    /// Lists the calls that a thread may make after its `earlier` ones. `self` is the initial state.
    ///
    /// There must be at least one. A call that is listed twice is chosen twice as often.
    fn calls_after(&self, earlier: &[Self::Call]) -> Vec<Self::Call>;

    /// Makes one atomic step of a call. A pending call is polled again, and counts as blocked once
    /// that no longer changes the model.
    fn poll(&mut self, thread: usize, call: Self::Call) -> Poll<Self::Output>;

    /// States the rule that is broken if `call` gets a wrong `output`, or is wrongly blocked
    /// (`None`). The program has been shrunk, so each of the `calls` so far is needed to fail.
    fn rule(
        _call: Self::Call,
        _output: Option<Self::Output>,
        _calls: &[Self::Call],
    ) -> &'static str {
        "the model does not allow that"
    }

    /// Returns whether a call begins by dropping the future of the thread's previous call, as a
    /// timeout does. Any other call waits until the previous one has returned.
    fn cancels(_call: Self::Call) -> bool {
        false
    }

    /// Lets one [`TICK`](Self::TICK) pass.
    fn tick(&mut self) {}

    /// Completes the work that goes on after a call has returned, for example in the type's own
    /// task. This is called at the end of each round.
    fn finish_background_work(&mut self) {}

    /// Returns the state after each possible next step of that work which `call` could notice.
    /// Leaving the other steps for later keeps the search small.
    fn background_steps(&self, _thread: usize, _call: Self::Call) -> Vec<Self> {
        Vec::new()
    }

    /// Accepts and applies a result that [`poll`](Self::poll) does not give, for a call that is
    /// documented not to be atomic. This is never asked about the only call of a round.
    fn accept_race(&mut self, _thread: usize, _call: Self::Call, _output: Self::Output) -> bool {
        false
    }
}

/// Drops a guard by panicking, without printing a message, and catches the panic.
pub fn panic_while_holding<G>(guard: G) {
    let _ = catch_unwind(AssertUnwindSafe(|| {
        let _guard = guard;
        resume_unwind(Box::new(()));
    }));
}

/// Checks that a type behaves like its model in 300 random programs, or in 10,000 if
/// `COOKBOOK_DEEP=1` is set. The programs and their schedules are the same every time.
///
/// Each program starts from one of `models`, for which `new` creates the real value. Each thread
/// runs `body` with a clone of that value, and must call [`Caller::serve`]. After the last round all
/// futures are dropped and `serve` returns. Dropping the locals of `body`, and the passing of time,
/// must then unblock the other threads.
///
/// # Panics
///
/// Panics with a shrunk program and its trace if the model does not explain a run, or if a run
/// panics or does not end. Also panics if `models` is empty.
#[track_caller]
pub fn follows<M: Model, T: Clone + Send + 'static>(
    models: &[M],
    new: fn(&M) -> T,
    body: fn(&T, Caller<M>),
) {
    assert!(!models.is_empty(), "there must be at least one model to start from");
    let scenario = |program: &Program<M>| -> Scenario {
        let program = program.clone();
        Arc::new(move || callers::run(&program, new, body))
    };

    let is_deep = environment::number("COOKBOOK_DEEP", 0) > 0;
    let programs = if is_deep { DEEP_PROGRAMS } else { PROGRAMS };
    let mut rng = Rng::default();
    for (number, model) in (1..=programs).zip(models.iter().cycle()) {
        let mut program = Program::random(model.clone(), &mut rng);
        let Some(mut run) = sample(scenario(&program), number, SCHEDULES) else { continue };

        let still_fails = |simpler| {
            let run = sample(scenario(&simpler), number, SHRINK_SCHEDULES)?;
            Some((simpler, run))
        };
        while let Some(failure) = program.simplifications().into_iter().find_map(still_fails) {
            (program, run) = failure;
        }

        // The short parts come last, where they stay on the screen.
        let schedule = explain(scenario(&program), run);
        panic!(
            "{}\n\nProgram {number} fails, and has been shrunk. The trace:\n\n{}\n\n\
             The program:\n\n{program}\nThe calls:\n\n{}\n",
            schedule.message(),
            schedule.trace(),
            schedule.notes(),
        );
    }
}
