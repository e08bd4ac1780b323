//! Makes tokio's tasks yield at awaits that are ready, so that a race across an `.await` is found
//! even on one thread.
//!
//! A yield is to a task what a preemption is to a thread, and counts as one. The task is then *held*:
//! whenever tokio wants to poll it, it is put back into the queue, until the other tasks are idle.
//! The runtime does not park in the meantime, so a test that sleeps to let a task finish still
//! passes.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::task::{Poll, Waker};

use crate::models::turns;
use crate::record::{Action, record};
use crate::tasks;

/// The other tasks are idle once the runtime has looked for events this many times in vain. It
/// takes several rounds until bytes that were sent have arrived and their reader is polled.
const IDLE_ROUNDS: usize = 4;

/// A hold ends after this number of polls at the latest, because the other tasks may never be idle.
const MAX_HOLD_POLLS: usize = 100;

/// Tokio's function that wakes a task after the others have run and the runtime has polled for I/O.
type Defer = fn(&Waker);

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Task {
    /// A task with tokio's ID.
    Spawned(u64),
    /// The future that this thread has passed to `block_on`, such as the body of a test.
    Main { thread: usize },
}

/// The task that a thread is polling.
#[derive(Clone, Copy, Debug)]
struct Running {
    task: Task,
    /// The data pointer of the task's waker.
    waker: *const (),
    /// Its budget when a `select!` or a `timeout` last checked that there is some left.
    checked_budget: Option<u8>,
    /// Whether it is polled from inside another task, as in a `LocalSet`.
    is_nested: bool,
}

/// The state of one run.
#[derive(Default)]
struct State {
    /// The keys are threads.
    running: BTreeMap<usize, Running>,
    /// The tasks that are held, in the order in which they will continue.
    held: Vec<Task>,
    /// The number of polls since a hold last began or ended.
    hold_polls: usize,
    /// The number of polls that were refused since a task last ran.
    refused_polls: usize,
    has_yielded: bool,
    /// The main task, while it is in `yield_now`.
    in_yield_now: Option<Task>,
}

impl State {
    /// Returns the task that is being polled, if `waker` is its own.
    ///
    /// Code that polls with another waker, such as `now_or_never` or a mock, may take `Pending` to
    /// mean that nothing is there. It must not be made to yield.
    fn owner_of(&self, waker: &Waker) -> Option<Running> {
        let running = self.running.get(&tasks::current()?)?;
        (running.waker == waker.data()).then_some(*running)
    }

    /// Returns the task that is being polled with `waker` and this budget, if it may yield now.
    fn yieldable(&self, waker: &Waker, budget: Option<u8>) -> Option<Task> {
        let running = self.owner_of(waker)?;
        // An `unconstrained` task has no budget, and one that has used it up yields anyway.
        let has_budget = matches!(budget, Some(1..));
        // After a check, tokio guarantees that the next operation that is ready succeeds.
        let was_checked = running.checked_budget == budget;
        // Extending that `yield_now` would not help a task that runs only when the main task does.
        let must_catch_up = running.is_nested && self.in_yield_now.is_some();
        (has_budget && !was_checked && !must_catch_up).then_some(running.task)
    }

    /// Puts a task behind the others that are held.
    fn hold(&mut self, task: Task) {
        self.held.retain(|held| *held != task);
        self.held.push(task);
        self.hold_polls = 0;
    }

    /// Makes a test's `yield_now` last until all other tasks are idle, once any task has yielded.
    /// Tests call it to let their tasks catch up, and a yield would otherwise break every such test.
    fn extend_yield_now(&mut self) {
        if let Some(main) = self.in_yield_now
            && self.has_yielded
        {
            self.hold(main);
        }
    }

    /// Counts an attempt to poll a task, and returns whether it is allowed.
    fn admit(&mut self, task: Task) -> bool {
        self.hold_polls += 1;
        if let Some(position) = self.held.iter().position(|held| *held == task) {
            let are_others_idle = self.refused_polls >= IDLE_ROUNDS * self.held.len();
            let is_due = (position == 0 && are_others_idle) || self.hold_polls > MAX_HOLD_POLLS;
            if !is_due {
                self.refused_polls += 1;
                return false;
            }
            self.held.remove(position);
            self.hold_polls = 0;
        }
        self.refused_polls = 0;
        self.in_yield_now.take_if(|main| *main == task);
        true
    }
}

std::thread_local! {
    static STATE: RefCell<State> = RefCell::default();
}

pub(super) fn reset() {
    STATE.take();
}

/// Lasts while a thread polls a task.
#[derive(Debug)]
pub struct Polling {
    thread: usize,
    /// Polls are nested in a `LocalSet`, and in a `block_on` inside `spawn_blocking`.
    outer: Option<Running>,
}

impl Polling {
    /// Starts to poll a task. If it is held, this queues it again and returns `None`.
    fn start(task: Task, waker: &Waker, defer: Defer) -> Option<Self> {
        let is_admitted = STATE.with_borrow_mut(|state| state.admit(task));
        if !is_admitted {
            defer(waker);
            return None;
        }
        let thread = tasks::me();
        let is_nested = STATE.with_borrow(|state| state.running.contains_key(&thread));
        let running = Running { task, waker: waker.data(), checked_budget: None, is_nested };
        let outer = set_running(thread, Some(running));
        Some(Self { thread, outer })
    }
}

impl Drop for Polling {
    fn drop(&mut self) {
        set_running(self.thread, self.outer);
    }
}

/// Changes the task that a thread polls, also in the trace, and returns the previous one.
fn set_running(thread: usize, running: Option<Running>) -> Option<Running> {
    record(Action::Polls(match running {
        Some(Running { task: Task::Spawned(id), .. }) => Some(id),
        _ => None,
    }));
    STATE.with_borrow_mut(|state| match running {
        Some(running) => state.running.insert(thread, running),
        None => state.running.remove(&thread),
    })
}

/// Starts to poll the task with this ID, or returns `None` if it is held.
pub fn poll_task(id: u64, waker: &Waker, defer: Defer) -> Option<Polling> {
    Polling::start(Task::Spawned(id), waker, defer)
}

/// Wraps the future of a `block_on`, so that it can be held like any task.
pub async fn main_task<F: Future>(future: F, defer: Defer) -> F::Output {
    let Some(thread) = tasks::current() else { return future.await };
    let task = Task::Main { thread };
    let mut future = pin!(future);
    let output = poll_fn(|context| match Polling::start(task, context.waker(), defer) {
        Some(_polling) => future.as_mut().poll(context),
        None => Poll::Pending,
    })
    .await;
    forget(task);
    output
}

/// Ends the hold of a task that has finished or was aborted, so that it does not delay later ones.
pub(super) fn forget(task: Task) {
    STATE.with_borrow_mut(|state| state.held.retain(|held| *held != task));
}

/// Notes that a `select!` or a `timeout` checks the current task's budget.
pub fn before_budget_check(budget: Option<u8>) {
    STATE.with_borrow_mut(|state| {
        if let Some(running) = tasks::current().and_then(|thread| state.running.get_mut(&thread)) {
            running.checked_budget = budget;
        }
    });
}

/// Returns whether the await that is polled with `waker` yields. The search tries both answers.
///
/// `budget` is the number of operations that tokio still allows the task in this poll.
pub fn should_yield(waker: &Waker, budget: Option<u8>) -> bool {
    let Some(task) = STATE.with_borrow(|state| state.yieldable(waker, budget)) else {
        return false;
    };
    if std::thread::panicking() || turns::choose(2) == 0 {
        return false;
    }
    record(Action::Yields);
    STATE.with_borrow_mut(|state| {
        state.has_yielded = true;
        state.hold(task);
        state.extend_yield_now();
    });
    true
}

/// Notices a `yield_now` in the main task. Tokio defers wakers for that, and for our own yields.
pub fn before_defer(waker: &Waker) {
    STATE.with_borrow_mut(|state| {
        if let Some(Running { task: main @ Task::Main { .. }, .. }) = state.owner_of(waker)
            && !state.held.contains(&main)
        {
            state.in_yield_now = Some(main);
            state.extend_yield_now();
        }
    });
    // A task that yields in a loop must let other threads run.
    crate::models::thread::yield_now();
}
