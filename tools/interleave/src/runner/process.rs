//! Child processes, and the report that one of them sends to `cargo interleave`.
//!
//! Runs happen in forked children, so that each starts with the test's statics untouched. A child
//! either returns bytes to its parent through a pipe, or reports the test's result on stderr and exits
//! with a code that makes its parent exit too. Timeouts count CPU time, so a loaded machine gives
//! the same verdict.
#![allow(unsafe_code, reason = "std has no fork")]

use std::fs::{self, File};
use std::io::{self, PipeReader, PipeWriter, Read as _, Write as _};
use std::os::fd::{AsFd as _, AsRawFd as _, FromRawFd as _};
use std::os::unix::fs::FileExt as _;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::ptr;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU16, AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, Once, OnceLock, PoisonError};
use std::time::Duration;

use crate::run::Run;
use crate::stopwatch;

/// The exit code of a process that has sent the report. Its parent then exits too.
const REPORTED: i32 = 77;

/// A child that has used no CPU time for this many milliseconds is blocked.
const IDLE_MILLISECONDS: i32 = 500;

/// A child that has announced its result is killed if it does not send it within this many seconds.
const SEND_SECONDS: u32 = 60;

/// The message of an abort is looked for in this number of bytes at the end of stderr.
const ERROR_OUTPUT_BYTES: u64 = 300;

/// The state that [`prepare`] sets up, and that every child inherits.
struct Settings {
    /// The original stderr, to which the report is written.
    report: File,
    /// A file without a name that takes the place of stderr. It holds the current run's output.
    error_output: File,
    shared: &'static Shared,
}

/// What the children tell each other and their parent, even if they are killed afterwards.
pub(super) struct Shared {
    /// How many microseconds the first run took, once it has passed to its end. Otherwise 0.
    first_pass: AtomicU64,
    /// Whether the first run of a long test has passed until it was cut off.
    pub(super) has_passed_beginning: AtomicBool,
    /// One bit for each [`Fact`](super::caveats::Fact).
    pub(super) facts: AtomicU8,
    /// The last port that a run has connected to although nothing ever listened there, or 0.
    pub(super) absent_port: AtomicU16,
}

static SETTINGS: OnceLock<Settings> = OnceLock::new();

/// In a child, the pipe to its parent.
static TO_PARENT: Mutex<Option<PipeWriter>> = Mutex::new(None);

/// Whether this process makes many runs, instead of one.
static IS_REUSED: AtomicBool = AtomicBool::new(false);

/// Reserves stderr for the report, and sets up the memory that all children share.
pub(super) fn prepare() {
    let report = io::stderr().as_fd().try_clone_to_owned().expect("stderr can be duplicated");
    // SAFETY: nothing else uses the new file, and both descriptors stay open.
    let error_output = unsafe {
        let stream = libc::tmpfile();
        assert!(!stream.is_null(), "cannot create a file: {}", io::Error::last_os_error());
        let descriptor = libc::fileno(stream);
        libc::fcntl(descriptor, libc::F_SETFL, libc::O_APPEND);
        libc::dup2(descriptor, io::stderr().as_raw_fd());
        File::from_raw_fd(descriptor)
    };

    // SAFETY: the new mapping is aligned and never unmapped, and zero is valid for its atomics.
    let shared = unsafe {
        let access = libc::PROT_READ | libc::PROT_WRITE;
        let kind = libc::MAP_SHARED | libc::MAP_ANONYMOUS;
        let memory = libc::mmap(ptr::null_mut(), size_of::<Shared>(), access, kind, -1, 0);
        assert!(memory != libc::MAP_FAILED, "cannot map memory: {}", io::Error::last_os_error());
        &*memory.cast()
    };
    SETTINGS.get_or_init(|| Settings { report: report.into(), error_output, shared });
}

/// Returns the shared memory. A replay has none.
pub(super) fn shared() -> Option<&'static Shared> {
    SETTINGS.get().map(|settings| settings.shared)
}

/// Records that the first run has passed to its end.
pub(super) fn note_pass() {
    if let Some(shared) = shared()
        && first_pass().is_none()
    {
        // A child's stopwatch starts at zero.
        shared.first_pass.store(stopwatch::now().as_micros().max(1) as u64, Relaxed);
    }
}

/// Returns how long the first run took, if it has passed to its end.
pub(super) fn first_pass() -> Option<Duration> {
    let microseconds = shared()?.first_pass.load(Relaxed);
    (microseconds > 0).then(|| Duration::from_micros(microseconds))
}

/// Declares that this child makes many runs.
pub(super) fn reuse() {
    IS_REUSED.store(true, Relaxed);
}

pub(super) fn is_reused() -> bool {
    IS_REUSED.load(Relaxed)
}

/// Ends the test because the checker cannot continue a run. It is skipped, unless a run has passed.
/// Then the schedule has made the difference, and either the test or the checker may be to blame.
pub(super) fn give_up(reason: &str) -> ! {
    if first_pass().is_some() {
        report(&["unclear", &format!("its first schedule passed, but under another one {reason}")]);
    }
    if shared().is_some_and(|shared| shared.has_passed_beginning.load(Relaxed)) {
        report(&["unclear", &format!("its beginning passed once, but in another run {reason}")]);
    }
    report(&["skipped", reason])
}

/// Forgets what earlier runs have written to stderr.
pub(super) fn clear_error_output() {
    let Some(Settings { error_output, .. }) = SETTINGS.get() else { return };
    if error_output.metadata().is_ok_and(|metadata| metadata.len() > 0) {
        _ = error_output.set_len(0);
    }
}

/// Returns the last line that the current run has written to stderr, in parentheses, or nothing.
pub(super) fn last_error_output() -> String {
    let Some(Settings { error_output, .. }) = SETTINGS.get() else { return String::new() };
    let length = error_output.metadata().map_or(0, |metadata| metadata.len());
    let mut bytes = vec![0; length.min(ERROR_OUTPUT_BYTES) as usize];
    _ = error_output.read_exact_at(&mut bytes, length.saturating_sub(ERROR_OUTPUT_BYTES));
    let text = String::from_utf8_lossy(&bytes);
    text.trim_end().lines().last().map(|line| format!("({line})")).unwrap_or_default()
}

/// Discards everything that is written to stderr from now on.
pub(super) fn close_stderr() {
    if let Ok(null) = File::create("/dev/null") {
        // SAFETY: both descriptors are open.
        unsafe { libc::dup2(null.as_raw_fd(), io::stderr().as_raw_fd()) };
    }
}

/// Sends the test's result and ends the test.
pub(super) fn report(fields: &[&str]) -> ! {
    send(fields);
    exit(REPORTED)
}

/// Sends a message to the command. The format is parsed in cargo-interleave's `report.rs`.
pub(super) fn send(fields: &[&str]) {
    match SETTINGS.get() {
        Some(Settings { report, .. }) => {
            let fields: Vec<_> = fields.iter().map(|field| field.replace('\0', "\\0")).collect();
            let text = format!("interleave-report\0{}\0", fields.join("\0"));
            _ = (&*report).write_all(text.as_bytes());
        }
        None => eprintln!("{}", fields.join(": ")),
    }
}

/// Returns whether this process explores a test, instead of replaying one schedule.
pub(super) fn is_exploring() -> bool {
    SETTINGS.get().is_some()
}

/// Runs `work` in a forked child and returns its result, or why the child died.
pub(super) fn in_child(work: &mut dyn FnMut() -> Vec<u8>) -> Result<Vec<u8>, String> {
    let (mut reader, writer) = io::pipe().expect("a pipe can be created");
    // SAFETY: the process runs a single test. Its other threads only wait for this one, so they
    // hold no lock that the child could need.
    let child = unsafe { libc::fork() };
    assert!(child >= 0, "cannot fork: {}", io::Error::last_os_error());
    if child == 0 {
        run_child(work, writer);
    }

    drop(writer);
    let is_blocked = wait_unless_blocked(child, &reader);
    if is_blocked {
        // SAFETY: `kill` has no preconditions. The child has not been waited for, so the ID is its own.
        unsafe { libc::kill(child, libc::SIGKILL) };
        give_up("it blocks in a system call, such as for a file lock or for I/O on async-std");
    }
    let mut result = Vec::new();
    reader.read_to_end(&mut result).expect("the pipe can be read");

    let status = wait_for_exit(child);
    if status.code() == Some(REPORTED) {
        exit(REPORTED);
    }

    let end_marker = result.pop();
    match end_marker {
        Some(_) if status.success() && !result.is_empty() => Ok(result.split_off(1)),
        _ => Err(format!("the process ended ({status})")),
    }
}

/// Calls `work` in the child, sends its result to the parent and exits.
fn run_child(work: &mut dyn FnMut() -> Vec<u8>, writer: PipeWriter) -> ! {
    // The command may kill the parent, and the child must not outlive it.
    // SAFETY: this option takes one signal number.
    unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL as libc::c_ulong) };

    *TO_PARENT.lock().unwrap_or_else(PoisonError::into_inner) = Some(writer);
    finish_child(&work())
}

/// Sends a first byte, after which the parent no longer takes a child that hangs to be blocked.
///
/// A child that has crashed can hang, if it was inside `malloc`.
pub(super) fn announce_result() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| write_to_parent(&[0]));
    // SAFETY: `alarm` has no preconditions.
    unsafe { libc::alarm(SEND_SECONDS) };
}

pub(super) fn encode(run: &Run) -> Vec<u8> {
    borsh::to_vec(run).expect("writing to a vector does not fail")
}

/// Ends a child, and makes [`in_child`] return `result` in its parent.
pub(super) fn finish_child(result: &[u8]) -> ! {
    announce_result();
    write_to_parent(result);
    write_to_parent(&[0]); // This end marker tells a result from a test that called `exit(0)`.
    exit(0)
}

fn write_to_parent(bytes: &[u8]) {
    if let Some(writer) = &mut *TO_PARENT.lock().unwrap_or_else(PoisonError::into_inner) {
        // Writing fails only if the parent is gone, in which case the result is not needed.
        _ = writer.write_all(bytes);
    }
}

fn wait_for_exit(child: libc::pid_t) -> ExitStatus {
    let mut status = 0;
    // SAFETY: `status` is valid for a write.
    unsafe { libc::waitpid(child, &raw mut status, 0) };
    ExitStatus::from_raw(status)
}

/// Waits until the child sends its result or ends, and returns true if it blocks instead.
///
/// Crates such as rustix call the kernel without the C library, so `interpose` does not see them.
/// But the checker never waits, so a child that sleeps and uses no CPU time is in such a call.
fn wait_unless_blocked(child: libc::pid_t, reader: &PipeReader) -> bool {
    let mut pipe = libc::pollfd { fd: reader.as_raw_fd(), events: libc::POLLIN, revents: 0 };
    let mut previous = None;
    loop {
        // SAFETY: the pointer is valid for one element.
        let events = unsafe { libc::poll(&raw mut pipe, 1, IDLE_MILLISECONDS) };
        if events != 0 {
            return false;
        }

        // This file includes the CPU time, so it stays the same only if the child has not run.
        let statistics = fs::read(format!("/proc/{child}/stat")).ok();
        if statistics.is_some() && statistics == previous && all_threads_sleep(child) {
            return true;
        }
        previous = statistics;
    }
}

/// Returns whether every thread of the process is sleeping in the kernel.
///
/// This distinguishes a blocked process from one that gets no CPU time on a busy machine.
fn all_threads_sleep(process: libc::pid_t) -> bool {
    let Ok(threads) = fs::read_dir(format!("/proc/{process}/task")) else { return false };
    threads.flatten().all(|thread| {
        let status = fs::read_to_string(thread.path().join("status"));
        status.is_ok_and(|status| status.contains("State:\tS"))
    })
}

/// Exits without running the handlers that belong to the parent process.
fn exit(code: i32) -> ! {
    // SAFETY: `_exit` has no preconditions.
    unsafe { libc::_exit(code) }
}
