//! The log of a run, from which its trace is built.
//!
//! A search records nothing. The one failing schedule is run again with recording switched on, and
//! every entry then has a backtrace. All threads of a scenario run on one OS thread, so the log is a
//! thread-local, and searches that run in parallel do not share it.

use std::cell::{Cell, RefCell};
use std::fmt::Display;
use std::thread::panicking;

use crate::tasks;

/// This number of steps is always recorded. A backtrace takes as long as a hundred steps do.
const RECORDED_BEGINNING: usize = 30_000;

/// After the beginning, a step is recorded if it is this close to one of interest.
const FOCUS_DISTANCE: usize = 2_000;

/// Return addresses, innermost first.
pub(crate) type Stack = Vec<usize>;

/// One action of a thread, with the backtrace that says where in the source it happened.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) thread: usize,
    pub(crate) stack: Stack,
    pub(crate) action: Action,
}

/// What a thread does. A switch point is an operation before which another thread may run.
#[derive(Clone, Debug)]
pub(crate) enum Action {
    /// The thread reaches a switch point, and `next` runs, which may be the same thread.
    Stops {
        next: usize,
        state: State,
    },
    /// The thread enters an operation that may block, or a switch point that the trace leaves out.
    Waits,
    /// The thread tries to acquire the lock at this address.
    WaitsForLock(usize),
    /// The thread has acquired the lock at this address.
    Locks(usize),
    /// The thread has released the lock at this address.
    Unlocks(usize),
    Preemption(Preemption),
    /// A `Condvar` does the unusual thing in this text, which counts as a preemption.
    Deviation(String),
    /// A line from [`note!`](crate::note!).
    Note(String),
    /// The thread panics. The panic may still be caught.
    Panics(String),
}

/// The state of a thread at a switch point.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum State {
    Runnable,
    /// It is blocked, or has ended.
    Blocked,
    WaitsWithTimeout,
}

/// The scheduling decisions that count as a preemption.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Preemption {
    /// A thread is stopped although it could continue.
    Preempted,
    /// The same, but just after an atomic operation instead of before the next one.
    PreemptedAfterAtomic,
    /// A timeout expires although other threads could still run.
    TimeoutExpires,
    /// A parked thread wakes although no thread has woken it.
    SpuriousWakeup,
    /// A thread that has yielded runs again before all others have had a turn.
    OutOfTurn,
}

/// Whether an OS thread is running a scenario, and whether it records that run.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) enum Mode {
    /// It runs no scenario.
    Outside,
    /// It runs a scenario without recording.
    #[default]
    Searching,
    /// It repeats a schedule to record its log.
    Recording,
    /// It records a schedule that the user asked for, and prints its panics as usual.
    Replaying,
}

thread_local! {
    static MODE: Cell<Mode> = const { Cell::new(Mode::Outside) };
    static LOG: RefCell<Vec<Entry>> = const { RefCell::new(Vec::new()) };
    /// While steps are left out of the log, this lists the threads that have taken some.
    static GAP: RefCell<Option<Vec<usize>>> = const { RefCell::new(None) };
    /// The backtrace with which the current thread entered its operation, saved for the scheduler.
    ///
    /// It is only needed while some thread unwinds. Shuttle then switches away from the current
    /// thread's stack before it calls the scheduler, which therefore cannot capture it.
    static SAVED_STACK: RefCell<Stack> = const { RefCell::new(Stack::new()) };
}

pub(crate) fn mode() -> Mode {
    MODE.get()
}

pub(crate) fn set_mode(mode: Mode) {
    MODE.set(mode);
    GAP.take();
}

pub(crate) fn is_recording() -> bool {
    matches!(mode(), Mode::Recording | Mode::Replaying)
}

/// Starts or ends a gap in the log, depending on whether `step` is near one in `focus`.
pub(crate) fn focus_on(step: usize, focus: &[usize]) {
    if !is_recording() || step <= RECORDED_BEGINNING {
        return;
    }
    if focus.iter().any(|center| center.abs_diff(step) <= FOCUS_DISTANCE) {
        GAP.take();
    } else {
        GAP.with_borrow_mut(|gap| _ = gap.get_or_insert_default());
    }
}

/// Returns whether an action falls into a gap. The first one of each thread leaves a note instead.
fn is_left_out(thread: usize, action: &Action) -> bool {
    GAP.with_borrow_mut(|gap| {
        let Some(threads) = gap.as_mut().filter(|_| !matches!(action, Action::Panics(_))) else {
            return false;
        };
        if !threads.contains(&thread) {
            threads.push(thread);
            // The empty stack says that it is no longer known where the thread is.
            let note = Action::Note("takes many steps that were not recorded".to_owned());
            let entries =
                [Action::Waits, note].map(|action| Entry { thread, stack: Vec::new(), action });
            LOG.with_borrow_mut(|log| log.extend(entries));
        }
        true
    })
}

pub(crate) fn take_log() -> Vec<Entry> {
    LOG.take()
}

/// Adds a line to the trace of a failing schedule: `note!("acquired {n}")`.
///
/// Outside a scenario it does nothing.
#[macro_export]
macro_rules! note {
    ($($line:tt)*) => { $crate::note(::std::format_args!($($line)*)) };
}

/// The function behind [`note!`](crate::note!).
#[doc(hidden)]
pub fn note(line: impl Display) {
    // Formatting may lock, so it has to happen in every run for the runs to be the same.
    record(Action::Note(line.to_string()));
}

/// Records an action of the current thread.
pub(crate) fn record(action: Action) {
    if is_recording()
        && let Some(thread) = tasks::current()
        && !is_left_out(thread, &action)
    {
        let stack = stack();
        if matches!(action, Action::Waits | Action::WaitsForLock(_)) && panicking() {
            SAVED_STACK.set(stack.clone());
        }
        LOG.with_borrow_mut(|log| log.push(Entry { thread, stack, action }));
    }
}

/// Records an action for the scheduler, which is called on the stack of the thread that stops.
pub(crate) fn record_for(thread: usize, action: Action) {
    if is_recording() && !is_left_out(thread, &action) {
        // Use the saved stack while a thread unwinds. A preemption only copies it, because the
        // `Stops` entry that follows needs it too.
        let stack = match action {
            _ if !panicking() => stack(),
            Action::Preemption(_) => SAVED_STACK.with_borrow(Stack::clone),
            _ => SAVED_STACK.take(),
        };
        LOG.with_borrow_mut(|log| log.push(Entry { thread, stack, action }));
    }
}

/// Captures the current stack. Its addresses are resolved to source lines only for a trace.
pub(crate) fn stack() -> Stack {
    let mut stack = Stack::new();
    backtrace::trace(|frame| {
        stack.push(frame.ip().addr());
        true // Continue with the next frame.
    });
    stack
}
