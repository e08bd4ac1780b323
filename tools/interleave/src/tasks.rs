//! Numbers the threads of a run, and notices when they are deadlocked.
//!
//! Each thread is a task of the `shuttle` crate. If shuttle finds that no task can run, it prints advice
//! that makes no sense to our users. So every run has one more task, the watchdog, which can always
//! run but is chosen only when no thread can. Thread numbers skip it: the main thread is task 0 and
//! thread 0, the watchdog is task 1, and task 2 is thread 1.

use std::cell::RefCell;

use shuttle::scheduler::{Task, TaskId};
use shuttle_engine::runtime::execution::ExecutionState;

/// The watchdog's task ID. The main thread has 0, and starts it before any other thread.
pub(crate) const WATCHDOG: usize = 1;

/// The panic message for a primitive that is used while no scenario is running.
const OUTSIDE: &str =
    "the checker's threads and locks work only in a scenario: put this code in `interleave::holds`";

thread_local! {
    /// The threads that the watchdog has found deadlocked.
    static DEADLOCKED: RefCell<Vec<usize>> = const { RefCell::new(Vec::new()) };
}

/// Returns the number of the thread with this task or thread ID.
pub(crate) fn number(id: impl Into<usize>) -> usize {
    id.into().saturating_sub(1)
}

/// Returns the task ID of the thread with this number.
pub(crate) fn id(thread: usize) -> TaskId {
    TaskId::from(if thread == 0 { 0 } else { thread + 1 })
}

/// Returns the number of the current thread, or `None` outside a scenario.
pub(crate) fn current() -> Option<usize> {
    shuttle::current::try_get_current_task().map(number)
}

/// Returns the number of the current thread, for an operation that needs a scenario.
pub(crate) fn me() -> usize {
    current().expect(OUTSIDE)
}

/// Panics outside a scenario, before shuttle would do so with a message about itself.
pub(crate) fn assert_in_scenario() {
    assert!(current().is_some(), "{OUTSIDE}");
}

/// Returns the threads among `tasks`, with their numbers.
pub(crate) fn threads<'a>(tasks: &'a [&Task]) -> impl Iterator<Item = (usize, &'a Task)> {
    let threads = tasks.iter().filter(|task| usize::from(task.id()) != WATCHDOG);
    threads.map(|task| (number(task.id()), *task))
}

/// Starts the watchdog. It is detached, so the run ends without waiting for it.
pub(crate) fn start_watchdog() {
    drop(shuttle::future::spawn(async {
        let unfinished = ExecutionState::with(|state| {
            let all = (0..).map_while(|thread| state.try_get(id(thread)));
            all.filter(|task| !task.finished()).map(|task| number(task.id())).collect()
        });
        DEADLOCKED.set(unfinished);
        shuttle::thread::yield_now(); // The scheduler ends the run here.
    }));
}

/// Returns the threads that are blocked forever, if the run has ended in a deadlock.
pub(crate) fn take_deadlocked() -> Vec<usize> {
    DEADLOCKED.take()
}
