//! Random programs, in which every event is checked against the guarantees as it is recorded.
//!
//! A program decides when each item finishes and when the fan-out is polled, and drops it after its
//! last step. `main.rs` runs them on tokio, and `../schedules/main.rs` under the checker.

use std::collections::VecDeque;
use std::iter;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::sync::Arc;

use fan_out::{FanOut, fan_out, try_fan_out};
use futures_util::FutureExt;
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};

use crate::{channel, lock};
use Event::{Finish, Handle, Read, Signal, Start};
use Fate::{Discover, Fail, Panic, Succeed};

/// The most items in an input. Discovered items have higher numbers, and reuse the gates and fates.
const ITEMS: usize = 7;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Api {
    Channel,
    Lock,
    InTask,
    TryFanOut,
    InOrder,
    ForEach,
    TryForEach,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Fate {
    Succeed,
    /// The item succeeds, and a handler of its result adds two more.
    Discover,
    Fail,
    Panic,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// Opens the gate at which an item waits before it finishes.
    Open(usize),
    Signal,
    Poll,
    RunWorkers,
    /// Runs everything until it waits, and checks that nothing else could have happened.
    Settle,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Event {
    Read(usize),
    Start(usize),
    Finish(usize),
    Handle(usize),
    Signal,
}

#[derive(Clone, Debug)]
pub(crate) struct Program {
    api: Api,
    limit: usize,
    length: usize,
    pub(crate) fates: [Fate; ITEMS],
    /// The event that completes the future in `until`.
    stop_at: Option<Event>,
    steps: Vec<Step>,
}

impl Program {
    pub(crate) fn random(seed: usize, apis: &[Api]) -> Self {
        let mut rng = fastrand::Rng::with_seed(seed as u64);
        let api = *rng.choice(apis).unwrap();
        let failure = if matches!(api, Api::TryFanOut | Api::TryForEach) { Fail } else { Succeed };
        let choices = &[Succeed, Succeed, Discover, failure, Panic][..rng.usize(3..=5)];
        let fates = [(); ITEMS].map(|()| *rng.choice(choices).unwrap());

        let item = rng.usize(0..ITEMS);
        let stop = rng.choice([Signal, Start(item), Finish(item), Handle(item)]);
        let stop_at = stop.filter(|_| matches!(api, Api::InOrder | Api::ForEach | Api::TryForEach));

        let mut steps = [Step::Poll, Step::RunWorkers, Step::Settle].repeat(rng.usize(1..=4));
        steps.extend((0..ITEMS).map(Step::Open).chain([Step::Signal]));
        rng.shuffle(&mut steps);
        steps.push(Step::Settle);
        // This drops the fan-out early in about a third of the programs.
        steps.truncate(rng.usize(0..60));

        let limit = rng.choice([1, 2, 2, 3, 4, usize::MAX]).unwrap();
        Self { api, limit, length: rng.usize(0..=ITEMS), fates, stop_at, steps }
    }
}

#[derive(Default)]
struct State {
    input: Range<usize>,
    pushed: VecDeque<usize>,
    started: Vec<usize>,
    /// The items that have started and not succeeded, so a failure does not make space for another.
    running: Vec<usize>,
    unhandled: VecDeque<usize>,
    failed: Vec<usize>,
    is_stopped: bool,
    has_returned: bool,
}

impl State {
    fn has_more_items(&self) -> bool {
        !self.is_stopped && self.input.len() + self.pushed.len() > 0
    }
}

struct World {
    program: Program,
    /// An item waits until its semaphore is closed.
    gates: [Semaphore; ITEMS],
    stop: Notify,
    state: Mutex<State>,
}

impl World {
    fn record(&self, event: Event) {
        let Program { api, limit, fates, stop_at, .. } = self.program;
        let mut state = self.state.lock();
        match event {
            Read(item) | Start(item) => {
                // Workers can fail while the caller is starting an item.
                let has_workers = matches!(api, Api::Channel | Api::Lock);
                assert!(state.failed.is_empty() || has_workers, "{event:?} after a failure");
                assert!(state.has_more_items(), "{event:?} after the end or a stop");
                assert!(state.running.len() < limit, "{event:?} while `limit` items are running");
                let next = state.pushed.front().copied().unwrap_or(state.input.start);
                assert_eq!(item, next, "an item is read before it can start, or out of order");
                if event == Start(item) {
                    state.pushed.pop_front().or_else(|| state.input.next());
                    state.started.push(item);
                    state.running.push(item);
                }
            }
            Finish(item) if matches!(fates[item % ITEMS], Fail | Panic) => state.failed.push(item),
            Finish(item) if matches!(api, Api::ForEach | Api::TryForEach) => {
                state.unhandled.push_back(item);
            }
            Finish(item) => state.running.retain(|other| *other != item),
            Handle(item) => {
                assert_eq!(
                    state.unhandled.pop_front(),
                    Some(item),
                    "results are handled out of order"
                );
                state.running.retain(|other| *other != item);
            }
            Signal => {}
        }
        if stop_at == Some(event) {
            state.is_stopped = true;
            self.stop.notify_one();
        }
    }

    async fn work(self: Arc<Self>, item: usize) -> Result<usize, usize> {
        let _ = self.gates[item % ITEMS].acquire().await;
        self.record(Finish(item));
        match self.program.fates[item % ITEMS] {
            Succeed | Discover => Ok(item),
            Fail => Err(item),
            Panic => resume_unwind(Box::new(item)),
        }
    }

    fn handle(&self, item: usize, queue: &mut VecDeque<usize>) {
        self.record(Handle(item));
        if self.program.fates.get(item) == Some(&Discover) {
            let discovered = [item + ITEMS + 1, item + 2 * ITEMS + 2];
            queue.extend(discovered);
            self.state.lock().pushed.extend(discovered);
        }
    }
}

/// Runs a program. `run_workers` must return once all worker tasks are waiting.
pub(crate) async fn run(program: Program, run_workers: impl AsyncFn()) {
    let state = Mutex::new(State { input: 0..program.length, ..State::default() });
    let gates = [0; ITEMS].map(Semaphore::new);
    let world = Arc::new(World { program, gates, stop: Notify::new(), state });
    let mut task = tokio_test::task::spawn(call_and_check(&world).fuse());
    task.enter(|context, _| context.waker().wake_by_ref());

    for step in &world.program.steps {
        match *step {
            Step::Open(item) => world.gates[item].close(),
            Step::Signal => world.record(Signal),
            Step::Poll => _ = task.poll(),
            Step::RunWorkers => run_workers().await,
            Step::Settle => {
                run_workers().await;
                while task.is_woken() {
                    let _ = task.poll();
                    run_workers().await;
                }
                check_that_it_has_to_wait(&world);
            }
        }
    }
    drop(task);
    run_workers().await;
    assert_eq!(Arc::strong_count(&world), 1, "some work has not been cancelled");
}

fn check_that_it_has_to_wait(world: &World) {
    let is_open = world.gates.each_ref().map(Semaphore::is_closed);
    let state = world.state.lock();
    if state.has_returned {
        return;
    }
    assert!(!state.running.is_empty(), "the fan-out hangs");
    assert!(state.running.iter().all(|item| !is_open[item % ITEMS]), "an outcome is not noticed");
    assert!(
        state.running.len() == world.program.limit || !state.has_more_items(),
        "an item waits although fewer than `limit` run"
    );
}

async fn call_and_check(world: &Arc<World>) {
    let outcome = match AssertUnwindSafe(call(world)).catch_unwind().await {
        Ok(outcome) => outcome,
        Err(panic) => Err(*panic.downcast().unwrap_or_else(|other| resume_unwind(other))),
    };
    let mut state = world.state.lock();
    state.has_returned = true;
    match outcome {
        Ok(results) => {
            assert!(state.running.is_empty() && !state.has_more_items(), "it returns too early");
            let is_complete = results.is_none_or(|results| results == state.started);
            assert!(is_complete, "each item must have one result, in item order");
        }
        Err(item) if world.program.api == Api::Lock => assert!(state.failed.contains(&item)),
        Err(item) => assert_eq!(state.failed.first(), Some(&item), "the first failure must count"),
    }
}

/// Returns the item that has failed, or else the results unless they went to a handler.
async fn call(world: &Arc<World>) -> Result<Option<Vec<usize>>, usize> {
    let Program { api, limit, length, .. } = world.program;
    // This input has another item after its end, which must not be read.
    let mut numbers = (0..).map(|item| (item != length).then_some(item));
    let items = iter::from_fn(|| numbers.next()?).inspect(|&item| world.record(Read(item)));
    let work = |item| {
        world.record(Start(item));
        Arc::clone(world).work(item)
    };
    let stop = world.stop.notified();

    let results = match api {
        Api::Channel => channel::variant::fan_out(items, limit, work).await,
        Api::Lock => lock::variant::fan_out(items, limit, work).await,
        Api::InTask => fan_out(items, limit, work).await,
        Api::InOrder => FanOut::new(items, limit, work).until(stop).in_order().await,
        Api::TryFanOut => return try_fan_out(items, limit, work).await.map(Some),
        Api::ForEach => {
            let all = FanOut::new(items, limit, work).until(stop);
            all.for_each(|result, queue| world.handle(result.unwrap(), queue)).await;
            return Ok(None);
        }
        Api::TryForEach => {
            let all = FanOut::new(items, limit, work).until(stop);
            all.try_for_each(|result, queue| result.map(|item| world.handle(item, queue))).await?;
            return Ok(None);
        }
    };
    results.into_iter().collect::<Result<_, _>>().map(Some)
}
