//! Helpers for a judge's test scenarios: named threads, ways to observe and to delay them, and a
//! socket.

use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use std::{fmt, io, mem};

use interleave::sync::{Condvar, Mutex};
use interleave::{note, thread};
use tokio::io::{AsyncRead, ReadBuf};
use tokio::sync::mpsc;

use crate::faults::{FAULT, Fault};
use crate::report::{END_OF_WAIT_MARKER, WAIT_MARKER};

/// A thread that has not been started yet.
pub struct Role<'a, T> {
    name: &'a str,
    body: Box<dyn FnOnce() -> T + Send + 'a>,
}

impl<T> fmt::Debug for Role<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Role").field("name", &self.name).finish_non_exhaustive()
    }
}

/// Describes a thread for [`together`]. Traces show its name.
pub fn role<'a, T>(name: &'a str, body: impl FnOnce() -> T + Send + 'a) -> Role<'a, T> {
    Role { name, body: Box::new(body) }
}

/// Runs each role on its own thread, and returns their results. Any of them may run first.
pub fn together<T: Send, const N: usize>(roles: [Role<'_, T>; N]) -> [T; N] {
    let mut results = [const { None }; N];
    let mut threads = Vec::new();
    for (Role { name, body }, result) in roles.into_iter().zip(&mut results) {
        threads.push(role(name, move || *result = Some(body())));
    }
    run_all(threads);
    results.map(|result| result.expect("the thread has ended"))
}

/// Spawns a thread for each role, and waits for all of them.
///
/// This is separate from [`together`] and not generic, so that it is compiled once with this
/// library, and not again whenever the reader saves an exercise.
fn run_all(roles: Vec<Role<'_, ()>>) {
    thread::scope(|scope| {
        interleave::calm(|| {
            for Role { name, body } in roles {
                let builder = thread::Builder::new().name(name.to_owned());
                builder.spawn_scoped(scope, body).expect("the checker's threads always start");
            }
        });
    });
}

/// Simulates slow work, by giving the checker a point at which it can switch to another thread.
pub fn take_time() {
    if FAULT.get() == Some(Fault::LongWaits) {
        interleave::until_others_wait();
    }
    // The value is irrelevant. The checker can switch threads at any operation on its atomics.
    interleave::sync::atomic::AtomicBool::new(false).load(Ordering::SeqCst);
}

/// A counter for the judge's own bookkeeping. The checker does not see it, so it adds no schedules.
#[derive(Debug, Default)]
pub struct Tally(AtomicUsize);

impl Tally {
    /// Adds one, and returns the new count.
    pub fn increment(&self) -> usize {
        self.0.fetch_add(1, Ordering::SeqCst) + 1
    }

    /// Subtracts one.
    pub fn decrement(&self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }

    /// Returns the count.
    pub fn get(&self) -> usize {
        self.0.load(Ordering::SeqCst)
    }
}

/// A flag that threads can block on until another thread sets it.
///
/// A judge uses it to simulate a slow call, which lasts until another thread has finished some
/// work. If the reader's code makes that thread wait for the slow call, the scenario deadlocks, and
/// so a needless wait becomes a failure.
#[derive(Debug, Default)]
pub struct Signal {
    is_set: Mutex<bool>,
    changed: Condvar,
}

impl Signal {
    /// Ends all current and future waits.
    pub fn set(&self) {
        *self.is_set.lock().unwrap() = true;
        self.changed.notify_all();
    }

    /// Blocks until the signal is set. Traces show "waits", followed by `reason`.
    pub fn wait(&self, reason: &str) {
        note!("{WAIT_MARKER}{reason}");
        drop(self.changed.wait_while(self.is_set.lock().unwrap(), |is_set| !*is_set));
        note!("{END_OF_WAIT_MARKER}");
    }
}

/// The reading end of a TCP connection. No read returns bytes from more than one packet.
#[derive(Debug)]
pub struct Socket {
    packets: mpsc::UnboundedReceiver<&'static [u8]>,
    /// The rest of the packet that arrived last.
    unread: &'static [u8],
    /// Whether the end of the connection is an error. It is false at first.
    pub ends_with_reset: bool,
}

/// Returns a socket, and a sender for its packets. Dropping the sender closes the connection.
#[expect(clippy::disallowed_methods, reason = "a scenario has only a few packets")]
pub fn socket() -> (mpsc::UnboundedSender<&'static [u8]>, Socket) {
    let (sender, packets) = mpsc::unbounded_channel();
    (sender, Socket { packets, unread: &[], ends_with_reset: false })
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        take_time();
        if self.unread.is_empty() {
            self.unread = ready!(self.packets.poll_recv(context)).unwrap_or_default();
        }
        if self.unread.is_empty() && mem::take(&mut self.ends_with_reset) {
            note!("the read fails, because the connection was reset");
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        let (bytes, rest) = self.unread.split_at(self.unread.len().min(buffer.remaining()));
        match bytes.len() {
            ..40 => note!("reads \"{}\"", bytes.escape_ascii()),
            length => note!("reads {length} bytes"),
        }
        buffer.put_slice(bytes);
        self.unread = rest;
        Poll::Ready(Ok(()))
    }
}
