//! Runs the futures of the async exercises, and checks the rules that all of them share.
//!
//! A future must be `Send`, and must wait without polling and without blocking its thread. Every
//! task is polled through [`as_task`], which keeps the counts for that. A judge only has to make the
//! reader's code wait, with [`until_tasks_wait`], and to let its handlers [panic](handler_panics).

use std::cell::Cell;
use std::future::poll_fn;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::thread;

use interleave::panic::{catch_unwind, resume_unwind};
use interleave::{note, until_others_wait};

/// A task that is polled this often is taken to wait in a loop.
const MAX_POLLS: usize = 1_000;

// The threads of a scenario run on one OS thread, so they share these.
thread_local! {
    /// Whether this run has used a `select!` without `biased`. That can starve a branch here but not
    /// in tokio, so a judge must not blame the reader for it.
    pub static HAS_SELECTED_FAIRLY: Cell<bool> = const { Cell::new(false) };
    static HANDLER_HAS_PANICKED: Cell<bool> = const { Cell::new(false) };
    static STARTED_POLLS: Cell<usize> = const { Cell::new(0) };
    static ENDED_POLLS: Cell<usize> = const { Cell::new(0) };
}

pub(crate) fn start_run() {
    HAS_SELECTED_FAIRLY.set(false);
    HANDLER_HAS_PANICKED.set(false);
    STARTED_POLLS.set(0);
    ENDED_POLLS.set(0);
}

/// Returns its argument, and compiles only if that is `Send`.
///
/// A judge imports this as `crate::require_send`, so that the runner can switch it off. One call per
/// function is enough. Choose one whose async closures borrow nothing, or rustc cannot prove `Send`.
pub fn require_send<F: Future + Send>(future: F) -> F {
    future
}

/// Runs a future as a task on the current thread.
pub fn block_on<F: Future>(future: F) -> F::Output {
    interleave::block_on(as_task(future)).unwrap_or_else(|panic| resume_unwind(panic))
}

/// Lets all tasks run until they wait to be woken. The scenario fails if one of them keeps polling,
/// or blocks its thread. Call it from outside any task.
pub fn until_tasks_wait() {
    // `until_others_wait` gives up on a task that keeps sleeping, so repeat it until none has run.
    let mut polls = None;
    while polls != Some(STARTED_POLLS.get()) {
        polls = Some(STARTED_POLLS.get());
        until_others_wait();
    }
    // The checker gives each task a thread of its own, so blocking does not show as a deadlock.
    assert!(
        STARTED_POLLS.get() == ENDED_POLLS.get(),
        "a task blocks the runtime's thread instead of awaiting, so no other task can run there"
    );
}

/// Panics in a function or future that the judge has passed to the reader's code.
///
/// From then on a panic ends only its own task, as in tokio. Until then it fails the scenario, so
/// that the reader sees its message.
pub fn handler_panics(name: &str) -> ! {
    HANDLER_HAS_PANICKED.set(true);
    note!("{name} panics, which skips the code after it and runs only destructors");
    panic!("a bug in {name}");
}

/// Calls `work`, which may lead to [`handler_panics`].
///
/// # Errors
///
/// Returns the payload if `work` panics, and a handler has done so in this run.
pub fn catch_handler_panic<T>(work: impl FnOnce() -> T) -> thread::Result<T> {
    match catch_unwind(AssertUnwindSafe(work)) {
        Err(panic) if !HANDLER_HAS_PANICKED.get() => resume_unwind(panic),
        result => result,
    }
}

/// Awaits the whole future of a task, and counts its polls.
pub(crate) async fn as_task<F: Future>(future: F) -> thread::Result<F::Output> {
    let mut future = pin!(future);
    let mut polls = 0;
    poll_fn(|context| {
        polls += 1;
        assert!(
            polls < MAX_POLLS,
            "a task waits by yielding or sleeping in a loop, which uses the CPU while nothing \
             happens; await something that wakes it, such as a lock, a channel or a `Notify`"
        );
        STARTED_POLLS.set(STARTED_POLLS.get() + 1);
        let poll = catch_handler_panic(|| future.as_mut().poll(context));
        ENDED_POLLS.set(ENDED_POLLS.get() + 1);
        poll?.map(Ok)
    })
    .await
}
