//! Saves a run whose process crashes, so that the failure gets a trace like any other.
//!
//! A signal handler sends the run so far to the parent, which repeats it in new processes. The
//! handler allocates, which a handler must not normally do. If that goes wrong, the process dies as
//! it would have anyway, and the parent reports the signal without a trace.
#![allow(unsafe_code, reason = "std has no signal handlers")]

use std::cell::Cell;
use std::ffi::{c_int, c_void};
use std::{mem, ptr};

use super::process;
use super::report::end_replay;
use crate::models::panics;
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

thread_local! {
    static IS_INSTALLED: Cell<bool> = const { Cell::new(false) };
}

/// Installs the handler for the OS thread that runs the test.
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
    }
}

/// Ends the run and its process, because the current line has caused an error with this message.
pub(super) fn end(message: String) -> ! {
    prepare_to_die();
    record(Action::Panics(message.clone()));
    send_run(message)
}

/// Ends the test as skipped, because it does something that the checker cannot control.
pub fn skip(reason: &str) -> ! {
    process::report(&["skipped", reason])
}

/// Ends a child whose run was stopped in the middle, instead of letting shuttle clean it up.
///
/// That would drop the closures of threads that have not started, and such a `Drop` can spin forever
/// on a lock that a stopped thread holds.
pub(super) fn end_at_limit() {
    if let Some(run) = executor::abandon_run(Ending::Passed) {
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
