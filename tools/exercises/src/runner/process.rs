//! Runs a program that may never end, and may print without end.
//!
//! A background thread reads the program's output and keeps only its tail. The caller waits for
//! that thread in short intervals, and kills the program after a timeout or a cancellation.

use std::io::{self, Read};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

/// The number of bytes at the end of the output that are always kept.
const TAIL_BYTES: usize = 64 * 1024;

/// How often the deadline and the cancellation are checked.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How long to wait for the output of a killed program, whose children may keep the pipe open.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(2);

/// Stops a check whose result is no longer wanted.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cancel(Arc<AtomicBool>);

impl Cancel {
    pub(crate) fn cancel(&self) {
        self.0.store(true, Ordering::SeqCst);
    }

    pub(crate) fn is_cancelled(&self) -> bool {
        self.0.load(Ordering::SeqCst)
    }
}

/// How a program ended, and what it printed.
#[derive(Debug)]
pub(crate) struct Ended {
    /// This is `None` if the program was killed, because of the timeout or a cancellation.
    pub(crate) status: Option<ExitStatus>,
    /// The end of what it wrote to stdout and stderr.
    pub(crate) output: String,
}

/// Runs `command` until it exits, `timeout` has passed or `cancel` is cancelled.
pub(crate) fn run(mut command: Command, timeout: Duration, cancel: &Cancel) -> io::Result<Ended> {
    let (reader, writer) = io::pipe()?;
    command.stdin(Stdio::piped()).stdout(writer.try_clone()?).stderr(writer);
    let mut child = command.spawn().map_err(|error| {
        io::Error::other(format!("cannot start {}: {error}", command.get_program().display()))
    })?;
    // `command` still owns write ends of the pipe, which would keep the reader from seeing its end.
    drop(command);
    // Keep stdin open until this function returns, because a judge exits when it is closed.
    let _stdin = child.stdin.take();

    let (sender, receiver) = mpsc::sync_channel(1);
    thread::spawn(move || sender.send(read_tail(reader)));
    let start = Instant::now();
    while start.elapsed() < timeout && !cancel.is_cancelled() {
        match receiver.recv_timeout(POLL_INTERVAL) {
            Ok(output) => return Ok(Ended { status: Some(child.wait()?), output }),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => break,
        }
    }
    child.kill()?;
    child.wait()?;
    let output = receiver.recv_timeout(OUTPUT_TIMEOUT).unwrap_or_default();
    Ok(Ended { status: None, output })
}

/// Reads to the end, and returns at most twice [`TAIL_BYTES`] of the latest output.
fn read_tail(mut reader: impl Read) -> String {
    let mut tail = Vec::new();
    let mut buffer = [0; 4096];
    while let Ok(length @ 1..) = reader.read(&mut buffer) {
        tail.extend_from_slice(&buffer[..length]);
        if tail.len() > 2 * TAIL_BYTES {
            tail.drain(..TAIL_BYTES);
        }
    }
    String::from_utf8_lossy(&tail).into_owned()
}
