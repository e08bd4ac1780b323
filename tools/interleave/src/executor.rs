//! Runs a scenario under the schedules that a strategy asks for.
//!
//! The threads of a scenario are coroutines of the `shuttle` crate, and take turns on one OS thread.
//! Before each operation on a lock, channel or atomic, shuttle asks our [`Scheduler`] which of them
//! runs next.

use std::cell::RefCell;
use std::panic::{self, AssertUnwindSafe};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;
use std::{mem, thread};

use shuttle::scheduler::{Task, TaskId};
use shuttle::{FailurePersistence, MaxSteps};

use crate::models::{self, panics, turns};
use crate::plan::Plan;
use crate::record::{self, Mode};
use crate::run::{Ending, Request, Rules, Run};
use crate::scheduler::Scheduler;
use crate::tasks;

/// Under adversarial rules, a run with more steps than this is reported as endless.
pub(crate) const MAX_STEPS: usize = 20_000;

/// The code to explore. It is called once per schedule, and fails by panicking or deadlocking.
pub type Scenario = Arc<dyn Fn() + Send + Sync>;

thread_local! {
    /// The scheduler of the run in progress.
    static SCHEDULER: RefCell<Option<Scheduler>> = const { RefCell::new(None) };
}

/// A source of schedules.
pub(crate) trait Strategy: Default + Send + 'static {
    /// Returns the next schedule to run, or `None` if there are no more.
    fn next(&mut self) -> Option<Request>;

    /// Receives the result of the last request, if the scenario passed.
    fn passed(&mut self, run: Run);
}

/// When to stop asking a strategy for schedules. The first one is always run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limit {
    pub(crate) runs: usize,
    pub(crate) deadline: Option<Instant>,
}

impl Limit {
    pub(crate) fn runs(runs: usize) -> Self {
        Self { runs, deadline: None }
    }

    pub(crate) fn is_reached(self, runs: usize) -> bool {
        runs >= self.runs || self.deadline.is_some_and(|deadline| deadline <= Instant::now())
    }
}

/// A scenario, with the settings under which it is run.
pub(crate) struct Executor {
    pub(crate) scenario: Scenario,
    pub(crate) rules: Rules,
}

impl Executor {
    /// Runs one schedule that is given by all of its switches, as the plan of a [`Run`] is.
    pub(crate) fn run_plan(&self, plan: Plan, mode: Mode) -> Run {
        self.run_request(Request { plan, is_complete: true, mode, ..Request::default() })
    }

    pub(crate) fn run_request(&self, request: Request) -> Run {
        let mut single = Single { request: Some(request), run: None };
        let failed = self.run_strategy(&mut single, Limit::runs(1));
        failed.or(single.run).expect("the request was run")
    }

    /// Runs the strategy's schedules up to the limit, and returns the first run that does not pass.
    ///
    /// The `source` module looks for this function's name to tell where a scenario's stack ends.
    pub(crate) fn run_strategy<S: Strategy>(&self, strategy: &mut S, limit: Limit) -> Option<Run> {
        panics::install_hook();
        let config = self.shuttle_config();
        let scenario = Arc::clone(&self.scenario);
        let rules = self.rules;
        let run_all = || {
            let batch = Rc::new(RefCell::new(Batch {
                strategy: mem::take(strategy),
                rules,
                limit,
                runs: 0,
                failed: None,
            }));

            // Shuttle reports a failed run by panicking.
            let result = panic::catch_unwind(AssertUnwindSafe(|| {
                shuttle::Runner::new(SharedBatch(Rc::clone(&batch)), config).run(move || {
                    tasks::start_watchdog();
                    scenario();
                    models::thread::end_scenario();
                })
            }));

            let mut batch = batch.borrow_mut();
            batch.finish_run(match result {
                Ok(_) => Ending::Passed,
                Err(payload) => Ending::Failed(panics::message_of(&*payload)),
            });
            *strategy = mem::take(&mut batch.strategy);
            batch.failed.take()
        };

        // A failed run leaves its coroutines behind in thread-locals, so each batch gets an OS thread.
        thread::scope(|scope| scope.spawn(run_all).join().expect("failures are caught"))
    }

    fn shuttle_config(&self) -> shuttle::Config {
        let mut config = shuttle::Config::new();
        config.stack_size = models::thread::STACK_SIZE;
        config.failure_persistence = FailurePersistence::None;
        config.max_steps =
            if self.rules.is_adversarial { MaxSteps::FailAfter(MAX_STEPS) } else { MaxSteps::None };
        config.silence_warnings = true;
        config
    }
}

/// The strategy that has one schedule.
#[derive(Default)]
struct Single {
    request: Option<Request>,
    run: Option<Run>,
}

impl Strategy for Single {
    fn next(&mut self) -> Option<Request> {
        self.request.take()
    }

    fn passed(&mut self, run: Run) {
        self.run = Some(run);
    }
}

/// Consecutive runs on one OS thread, which reuse the stacks of their coroutines.
struct Batch<S> {
    strategy: S,
    rules: Rules,
    limit: Limit,
    runs: usize,
    failed: Option<Run>,
}

impl<S: Strategy> Batch<S> {
    /// Ends the run in progress, if any.
    fn finish_run(&mut self, ending: Ending) {
        let Some(scheduler) = SCHEDULER.take() else { return };
        self.runs += 1;
        let run = scheduler.finish(ending);
        if run.ending == Ending::Passed {
            self.strategy.passed(run);
        } else {
            self.failed = Some(run);
        }
    }
}

/// Fails the run. Shuttle prints a line for every panic, so this panics only for a trace.
pub(crate) fn fail_quietly(message: String) {
    assert!(!record::is_recording(), "{message}");
    with_scheduler(|scheduler| scheduler.fail(message));
    turns::end_run();
}

fn with_scheduler<R>(call: impl FnOnce(&mut Scheduler) -> R) -> R {
    SCHEDULER.with_borrow_mut(|scheduler| call(scheduler.as_mut().expect("a run is in progress")))
}

/// Shuttle takes ownership of its scheduler, but the batch is still needed after a failure.
struct SharedBatch<S>(Rc<RefCell<Batch<S>>>);

impl<S: Strategy> shuttle::scheduler::Scheduler for SharedBatch<S> {
    fn new_execution(&mut self) -> Option<shuttle::scheduler::Schedule> {
        let mut batch = self.0.borrow_mut();
        batch.finish_run(Ending::Passed);
        if batch.failed.is_some() || (batch.runs > 0 && batch.limit.is_reached(batch.runs)) {
            return None;
        }

        let request = batch.strategy.next()?;
        SCHEDULER.set(Some(Scheduler::start(request, batch.rules)));
        // The seed does not matter, because our scheduler makes all choices.
        Some(shuttle::scheduler::Schedule::new(0))
    }

    fn next_task(
        &mut self,
        tasks: &[&Task],
        current: Option<TaskId>,
        is_yielding: bool,
    ) -> Option<TaskId> {
        with_scheduler(|scheduler| scheduler.next_task(tasks, current, is_yielding))
    }

    fn next_u64(&mut self) -> u64 {
        with_scheduler(Scheduler::random_number)
    }
}
