//! TCP on loopback, in memory, so that the checker decides when bytes arrive.
//!
//! [`functions`] puts the model behind the C library's functions, where it serves `std::net`, mio and
//! everything that is built on them. [`kernel`] and [`epoll`] hold its state. This file is their only
//! connection to the scheduler: it adds a switch point before each call, blocks threads, and lets
//! the search choose among three deviations, each of which counts as a preemption.
//!
//! - A read gets only some of the bytes. If an epoll watches the socket, the read may also get none,
//!   and the rest is *delayed* until there is nothing else to do.
//! - A delay lasts until a timer has fired, if that takes at most [`MAX_DELAY`].
//! - A write to a socket that an epoll watches accepts only some of the bytes. They arrive together
//!   with the next write, so that only the first kind of deviation splits what a reader gets.

mod epoll;
mod functions;
mod kernel;

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::ffi::{c_int, c_ulong};
use std::mem;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::crash::skip;
use super::process;
use crate::models::calm;
use crate::models::clock::Instant;
use crate::models::turns::{self, until_others_wait};
use crate::models::waiters::{Waiters, step};
use crate::record::{Action, record};
use crate::{note, tasks};
use kernel::{Delay, ERR, FileId, HUP, Kernel, OUT, Result, Role};

/// The longest time for which bytes are delayed. Tests rely on timeouts that are not much longer.
const MAX_DELAY: Duration = Duration::from_millis(40);

/// Delayed bytes arrive after this number of calls of `epoll_wait`, however busy other sockets are.
const MAX_WAITS: usize = 32;

/// A read is cut in its middle, and up to this many bytes from either end, which is where length
/// prefixes and delimiters are.
const CUT_MARGIN: usize = 4;

thread_local! {
    static KERNEL: RefCell<Kernel> = RefCell::default();
    /// The threads that are blocked on each file.
    static BLOCKED: RefCell<BTreeMap<FileId, Rc<Waiters>>> = RefCell::default();
}

/// Starts a run.
pub(super) fn reset() {
    KERNEL.take();
    BLOCKED.take();
}

/// Turns the deviations off, because tokio advances a paused clock whenever it has to wait for a
/// socket. A delay would make timeouts expire, however long they are.
pub(super) fn pause_time() {
    with(|kernel| kernel.is_time_paused = true);
}

/// Says what the model lacks, if that may explain the failure of its first schedule.
pub(super) fn limitation(failure: &str) -> Option<String> {
    if failure.contains("Bad file descriptor") {
        return Some("it passes a socket directly to the kernel, as async-std and smol do".into());
    }
    let port = process::shared()?.absent_port.load(Relaxed);
    (port != 0).then(|| format!("it needs a server outside the test on port {port}"))
}

/// Calls `work` without a switch point, and wakes the threads that are blocked on what it changed.
fn with<T>(work: impl FnOnce(&mut Kernel) -> T) -> T {
    let result = KERNEL.with_borrow_mut(work);
    for file in KERNEL.with_borrow_mut(|kernel| mem::take(&mut kernel.changed)) {
        if let Some(waiters) = BLOCKED.with_borrow(|blocked| blocked.get(&file).cloned()) {
            waiters.wake_all();
        }
    }
    result
}

/// Starts a call that other threads can observe, and returns the descriptor's file.
fn enter(fd: c_int) -> Result<FileId> {
    step();
    with(|kernel| kernel.find(fd))
}

/// Repeats `attempt` whenever `file` changes, until it returns something or the deadline has come.
fn wait<T>(
    file: FileId,
    deadline: Option<Instant>,
    mut attempt: impl FnMut(&mut Kernel) -> Option<T>,
) -> Option<T> {
    let waiters = BLOCKED.with_borrow_mut(|blocked| {
        Rc::clone(blocked.entry(file).or_insert_with(|| Rc::new(Waiters::new())))
    });
    waiters.wait_until(deadline, || with(&mut attempt))
}

/// Blocks while `attempt` fails with `EAGAIN`, unless the socket or the call's `flags` forbid that.
/// `timeout_option` names the socket option that limits the wait.
fn block<T>(
    file: FileId,
    flags: c_int,
    timeout_option: c_int,
    mut attempt: impl FnMut(&mut Kernel) -> Result<T>,
) -> Result<T> {
    if flags & libc::MSG_DONTWAIT != 0 || with(|kernel| kernel.files[file].is_nonblocking) {
        return with(attempt);
    }
    let key = (libc::SOL_SOCKET, timeout_option);
    let timeout = with(|kernel| parse_timeout(kernel.files[file].options.get(&key)?));
    let result = wait(file, timeout.map(Instant::after), |kernel| {
        Some(attempt(kernel)).filter(|result| !matches!(result, Err(libc::EAGAIN)))
    });
    result.unwrap_or(Err(libc::EAGAIN))
}

/// Converts the `timeval` of a socket option, in which zero means no timeout.
fn parse_timeout(value: &[u8]) -> Option<Duration> {
    let ([seconds, microseconds], _) = value.as_chunks() else { return None };
    let timeout = Duration::from_secs(c_ulong::from_ne_bytes(*seconds))
        + Duration::from_micros(c_ulong::from_ne_bytes(*microseconds));
    (!timeout.is_zero()).then_some(timeout)
}

/// Lets the search pick one of the `options`. The default is to pick none.
fn deviate<T: Copy>(options: &[T]) -> Option<T> {
    let is_time_paused = with(|kernel| kernel.is_time_paused);
    if options.is_empty() || is_time_paused || std::thread::panicking() || calm::is_calm() {
        return None;
    }
    turns::choose(options.len() + 1).checked_sub(1).map(|index| options[index])
}

/// Adds a deviation to the trace.
fn explain(text: String) {
    record(Action::Deviation(text));
}

fn require_loopback(address: SocketAddr, action: &str) {
    if !address.ip().to_canonical().is_loopback() && !address.ip().is_unspecified() {
        skip(&format!("it {action} {address}, which is not a loopback address"));
    }
}

fn bind(fd: c_int, address: SocketAddr) -> Result<()> {
    require_loopback(address, "binds to");
    let file = enter(fd)?;
    with(|kernel| kernel.bind(file, address))
}

fn listen(fd: c_int) -> Result<()> {
    let file = enter(fd)?;
    let port = with(|kernel| {
        kernel.files[file].role = Role::Listener(VecDeque::new());
        kernel.files[file].local.map_or(0, |local| local.port())
    });
    with(|kernel| kernel.known_ports.insert(port));
    if let Some(shared) = process::shared() {
        _ = shared.absent_port.compare_exchange(port, 0, Relaxed, Relaxed);
    }
    Ok(())
}

fn connect(fd: c_int, address: SocketAddr) -> Result<()> {
    require_loopback(address, "connects to");
    let file = enter(fd)?;
    let result = with(|kernel| kernel.connect(file, address));
    let is_new = with(|kernel| kernel.known_ports.insert(address.port()));
    if is_new {
        note!("nothing listens on port {}", address.port());
        if let Some(shared) = process::shared() {
            shared.absent_port.store(address.port(), Relaxed);
        }
    }
    with(|kernel| {
        if !kernel.files[file].is_nonblocking {
            return result;
        }
        kernel.files[file].error = result.err();
        Err(libc::EINPROGRESS)
    })
}

/// Returns the new descriptor and the address of its peer.
fn accept(fd: c_int, is_nonblocking: bool) -> Result<(c_int, SocketAddr)> {
    let listener = enter(fd)?;
    block(listener, 0, libc::SO_RCVTIMEO, |kernel| {
        let file = kernel.accept(listener)?;
        kernel.files[file].is_nonblocking = is_nonblocking;
        Ok((kernel.open(file), kernel.files[file].remote.expect("it is connected")))
    })
}

fn close(fd: c_int) -> Result<()> {
    // A thread-local or a task can outlive its run, and the run's files.
    if tasks::current().is_none() {
        return Ok(());
    }
    enter(fd)?;
    with(|kernel| kernel.close(fd))
}

/// Reads up to `max` bytes.
fn receive(fd: c_int, max: usize, flags: c_int) -> Result<Vec<u8>> {
    if flags & libc::MSG_WAITALL != 0 {
        skip("it reads from a socket with MSG_WAITALL");
    }
    let file = enter(fd)?;
    let length = block(file, flags, libc::SO_RCVTIMEO, |kernel| kernel.available(file))?.min(max);
    if flags & libc::MSG_PEEK != 0 {
        return Ok(with(|kernel| kernel.files[file].inbox.iter().take(length).copied().collect()));
    }

    let Some(cut) = deviate(&with(|kernel| read_cuts(kernel, file, length))) else {
        return Ok(with(|kernel| kernel.take(file, length)));
    };
    explain(format!("only {cut} of {length} bytes have arrived"));
    let delay = Delay { latest: Instant::after(MAX_DELAY), waits_left: MAX_WAITS };
    with(|kernel| {
        let epolls = kernel.epolls(file);
        kernel.files[file].delay = (!epolls.is_empty()).then_some(delay);
        kernel.changed.extend(epolls); // A thread that waits in one of them must end the delay.
        if cut == 0 { Err(libc::EAGAIN) } else { Ok(kernel.take(file, cut)) }
    })
}

/// Returns the lengths to which a read of `length` bytes can be cut.
fn read_cuts(kernel: &Kernel, file: FileId, length: usize) -> Vec<usize> {
    if !matches!(kernel.files[file].role, Role::Stream { .. }) || kernel.has_reported_end(file) {
        return Vec::new();
    }
    let shortest = usize::from(kernel.epolls(file).is_empty());
    let mut cuts: Vec<_> = (0..=CUT_MARGIN).chain([length / 2]).collect();
    cuts.extend(length.saturating_sub(CUT_MARGIN)..length);
    cuts.retain(|cut| (shortest..length).contains(cut));
    cuts.sort_unstable();
    cuts.dedup();
    cuts
}

/// Writes some of the bytes, or all of them if the socket blocks, and returns their number.
fn send(fd: c_int, bytes: &[u8], flags: c_int) -> Result<usize> {
    let file = enter(fd)?;
    let length = bytes.len();
    if let Some(cut) = deviate(&with(|kernel| write_cuts(kernel, file, length))) {
        explain(format!("the socket accepts only {cut} of {length} bytes"));
        with(|kernel| {
            kernel.files[file].unsent.extend(&bytes[..cut]);
            kernel.notify(file, OUT); // The writer will wait for a new event.
        });
        return Ok(cut);
    }

    let mut sent = 0;
    loop {
        match block(file, flags, libc::SO_SNDTIMEO, |kernel| kernel.write(file, &bytes[sent..])) {
            Ok(more) if sent + more < bytes.len() => sent += more,
            Ok(_) => return Ok(bytes.len()),
            Err(_) if sent > 0 => return Ok(sent),
            Err(error) => return Err(error),
        }
    }
}

/// Returns the lengths to which a write of `length` bytes can be cut.
fn write_cuts(kernel: &Kernel, file: FileId, length: usize) -> Vec<usize> {
    let this = &kernel.files[file];
    let is_open = matches!(this.role, Role::Stream { .. }) && !this.has_write_end && !this.is_reset;
    let is_watched = !kernel.epolls(file).is_empty();
    let can_be_cut = is_open && is_watched && kernel.readiness(file) & OUT != 0 && length > 1;
    if can_be_cut { vec![1, length - 1] } else { Vec::new() }
}

/// Waits for up to `max` events, as `epoll_wait` does.
fn wait_for_events(
    fd: c_int,
    max: usize,
    timeout: Option<Duration>,
) -> Result<Vec<libc::epoll_event>> {
    let epoll = enter(fd)?;
    let deadline = timeout.map(Instant::after);
    let take_events = |kernel: &mut Kernel| {
        Some(kernel.take_events(epoll, max)).filter(|events| !events.is_empty())
    };
    with(|kernel| kernel.count_wait(epoll));
    if let Some(events) = with(take_events) {
        return Ok(events);
    }
    if timeout != Some(Duration::ZERO) {
        // No write is going to follow these short ones once all threads are idle.
        for file in with(|kernel| kernel.with_unsent(epoll)) {
            until_others_wait();
            with(|kernel| kernel.flush(file));
        }
    }

    loop {
        let found = wait(epoll, deadline, |kernel| match take_events(kernel) {
            Some(events) => Some(Found::Events(events)),
            None => kernel.delayed(epoll).next().map(Found::Delayed),
        });
        let file = match found {
            None => return Ok(Vec::new()),
            Some(Found::Events(events)) => return Ok(events),
            Some(Found::Delayed(file)) => file,
        };

        // Nothing is left to do but to deliver, unless another thread or a timer comes first.
        until_others_wait();
        if let Some(events) = with(take_events) {
            return Ok(events);
        }
        let latest = with(|kernel| kernel.files[file].delay.as_ref().map(|delay| delay.latest));
        let is_timer_near = deadline.zip(latest).is_some_and(|(timer, latest)| timer <= latest);
        if is_timer_near && deviate(&[()]).is_some() {
            explain("a timer fires before the other bytes arrive".into());
            return Ok(wait(epoll, deadline, take_events).unwrap_or_default());
        }
        with(|kernel| kernel.deliver(file));
    }
}

/// What ends the wait of an epoll.
enum Found {
    Events(Vec<libc::epoll_event>),
    /// There are no events, but this socket has delayed bytes.
    Delayed(FileId),
}

/// Waits for events of one descriptor, as `poll` does. Returns none at the timeout.
fn poll(fd: c_int, events: u32, timeout: Option<Duration>) -> Result<u32> {
    let file = enter(fd)?;
    with(|kernel| kernel.deliver(file));
    let ready = wait(file, timeout.map(Instant::after), |kernel| {
        Some(kernel.readiness(file) & (events | ERR | HUP)).filter(|ready| *ready != 0)
    });
    Ok(ready.unwrap_or(0))
}
