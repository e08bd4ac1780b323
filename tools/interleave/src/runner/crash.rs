//! Saves a run that crashes, loops forever or has to be stopped, so that it gets a trace like any other.
//!
//! A signal handler sends the run so far to the parent, which repeats it in new processes. The
//! handler allocates, which a handler must not normally do. If that goes wrong, the process dies as
//! it would have anyway, and the parent reports the signal without a trace.
#![allow(unsafe_code, reason = "std has no signal handlers")]

use std::cell::Cell;
use std::ffi::{c_int, c_void};
use std::time::Duration;
use std::{mem, ptr};

use super::process;
use super::report::end_replay;
use crate::models::{panics, turns};
use crate::record::{Action, record};
use crate::run::Ending;
use crate::schedule::Schedule;
use crate::{executor, heap};

const SIGNALS: [c_int; 5] =
    [libc::SIGABRT, libc::SIGBUS, libc::SIGFPE, libc::SIGILL, libc::SIGSEGV];

/// The handler has a stack of its own, because the crash may be a stack overflow.
const HANDLER_STACK_SIZE: usize = 1024 * 1024;

/// Addresses below this are a field of a null pointer.
const NULL_PAGE_END: usize = 4096;

/// A run is in an endless loop if it reaches no switch point for this long, plus the budget, plus
/// [`STALL_FACTOR`] times as long as the first run has taken.
const MIN_STALL: Duration = Duration::from_secs(3);
const STALL_FACTOR: u32 = 10;

/// What the timer, which fires after each second of CPU time, knows about the current run.
#[derive(Clone, Copy)]
struct Progress {
    timeout: Duration,
    budget: Duration,
    elapsed: Duration,
    steps: Option<usize>,
    /// For how long `steps` has not changed.
    stalled: Duration,
}

thread_local! {
    static IS_INSTALLED: Cell<bool> = const { Cell::new(false) };
    static PROGRESS: Cell<Option<Progress>> = const { Cell::new(None) };
}

unsafe extern "C" {
    fn setitimer(which: c_int, new: *const libc::itimerval, old: *mut libc::itimerval) -> c_int;
}

/// Installs the handlers for the OS thread that runs the test.
pub(super) fn install_handler() {
    if IS_INSTALLED.replace(true) {
        return;
    }
    let memory = Vec::<u8>::with_capacity(HANDLER_STACK_SIZE).leak().as_mut_ptr();
    let stack = libc::stack_t { ss_sp: memory.cast(), ss_flags: 0, ss_size: HANDLER_STACK_SIZE };
    // SAFETY: the stack is never freed. Zero is a valid `sigaction`, and the handler has the
    // signature that `SA_SIGINFO` requires.
    unsafe {
        libc::sigaltstack(&raw const stack, ptr::null_mut());
        let mut action: libc::sigaction = mem::zeroed();
        action.sa_sigaction = handle as *const () as usize;
        action.sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK | libc::SA_RESETHAND;
        for signal in SIGNALS {
            libc::sigaction(signal, &raw const action, ptr::null_mut());
        }
        action.sa_sigaction = check_progress as *const () as usize;
        action.sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK | libc::SA_RESTART;
        libc::sigaction(libc::SIGPROF, &raw const action, ptr::null_mut());
    }
}

/// Starts the timer for a run, which the checker gives up on after `timeout`.
pub(super) fn start_timer(timeout: Duration, budget: Duration) {
    let zero = Duration::ZERO;
    PROGRESS.set(Some(Progress { timeout, budget, elapsed: zero, steps: None, stalled: zero }));
    let second = libc::timeval { tv_sec: 1, tv_usec: 0 };
    let timer = libc::itimerval { it_interval: second, it_value: second };
    // SAFETY: `timer` is valid for a read, and the old value need not be stored.
    unsafe { setitimer(libc::ITIMER_PROF, &raw const timer, ptr::null_mut()) };
}

/// Handles the timer's signal, which Linux sends to the thread that is using the CPU.
extern "C" fn check_progress(_signal: c_int, _info: *mut libc::siginfo_t, _context: *mut c_void) {
    let Some(mut progress) = PROGRESS.get() else { return };
    let second = Duration::from_secs(1);
    let steps = executor::steps();
    let is_stalled = steps.is_some() && steps == progress.steps;
    progress.steps = steps;
    progress.elapsed += second;
    progress.stalled = if is_stalled { progress.stalled + second } else { Duration::ZERO };
    PROGRESS.set(Some(progress));

    let max_stall =
        process::first_pass().map(|time| MIN_STALL + progress.budget + STALL_FACTOR * time);
    if max_stall.is_some_and(|max_stall| progress.stalled >= max_stall) {
        if turns::is_over() {
            process::finish_child(&[]); // It is shuttle's cleanup that spins. See `end_early`.
        }
        end("endless loop: it has run for seconds without reaching a switch point".to_owned());
    }
    if progress.elapsed > progress.timeout {
        prepare_to_die();
        let seconds = progress.timeout.as_secs();
        process::report(&["unclear", &format!("a run was still computing after {seconds} s")]);
    }
}

/// Ends the run and its process, because the current line has caused an error with this message.
pub(super) fn end(message: String) -> ! {
    prepare_to_die();
    record(Action::Panics(message.clone()));
    send_run(message)
}

/// Stops a run that does something which the checker does not allow, and skips the test.
///
/// If the first run has passed, only this schedule leads here. That is a failure, and gets a trace.
pub(super) fn skip(reason: &str) -> ! {
    if process::first_pass().is_some() || !process::is_exploring() {
        end(format!("the checker had to stop this schedule, because {reason}"));
    }
    process::give_up(reason)
}

/// Ends a child whose run has left threads behind, instead of letting shuttle clean them up.
///
/// That would drop the closures of threads that have not started, and such a `Drop` can spin forever
/// on a lock that a stopped thread holds. Only a child that has more runs to make takes that risk.
pub(super) fn end_early(has_reached_limit: bool) {
    if (has_reached_limit || !process::is_reused())
        && let Some(run) = executor::abandon_run(Ending::Passed)
    {
        process::finish_child(&process::encode(&run));
    }
}

extern "C" fn handle(signal: c_int, info: *mut libc::siginfo_t, _context: *mut c_void) {
    prepare_to_die();
    if signal == libc::SIGABRT
        && let Some(message) = panics::current()
    {
        send_run(message); // The panic that could not unwind is in the log already.
    }

    // SAFETY: the kernel passes a valid pointer.
    let info = unsafe { &*info };
    // SAFETY: the field is only used for the signals that have it.
    let address = unsafe { info.si_addr() }.addr();
    end(match signal {
        libc::SIGABRT => format!("abort {}", process::last_error_output()).trim().to_owned(),
        libc::SIGFPE | libc::SIGILL => "illegal instruction".to_owned(),
        // The kernel gives no address for a pointer outside of the address space.
        _ if info.si_code == libc::SI_KERNEL => {
            "segmentation fault: an invalid pointer, probably read from freed memory".to_owned()
        }
        _ if address < NULL_PAGE_END => "segmentation fault: a null pointer".to_owned(),
        _ => "segmentation fault: an invalid pointer or a stack overflow".to_owned(),
    })
}

fn prepare_to_die() {
    PROGRESS.set(None);
    process::announce_result();
    heap::stop();
}

fn send_run(message: String) -> ! {
    match executor::abandon_run(Ending::Crashed(message)) {
        Some(run) if process::is_exploring() => process::finish_child(&process::encode(&run)),
        Some(run) => end_replay(Schedule::of(run, 1)),
        None => std::process::abort(),
    }
}
