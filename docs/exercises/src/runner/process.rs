//! Runs a program that may never end, and may print without end.

use std::io::{self, Read};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

/// Earlier output than the last this many bytes may be dropped.
const MAX_OUTPUT: usize = 64 * 1024;

/// How often the deadline and the cancellation are checked.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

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

#[derive(Debug)]
pub(crate) struct Ended {
    /// This is `None` if the program was killed, because of the timeout or a cancellation.
    pub(crate) status: Option<ExitStatus>,
    /// The end of what it wrote to stdout and stderr.
    pub(crate) output: String,
}

pub(crate) fn run(mut command: Command, timeout: Duration, cancel: &Cancel) -> io::Result<Ended> {
    let (reader, writer) = io::pipe()?;
    command.stdin(Stdio::piped()).stdout(writer.try_clone()?).stderr(writer);
    let mut child = command.spawn().map_err(|error| {
        io::Error::other(format!("cannot start {}: {error}", command.get_program().display()))
    })?;
    drop(command); // It holds the pipe open.
    let _stdin = child.stdin.take(); // A judge exits when this is closed.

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
    Ok(Ended { status: None, output: String::new() })
}

fn read_tail(mut reader: impl Read) -> String {
    let mut tail = Vec::new();
    let mut buffer = [0; 4096];
    while let Ok(length @ 1..) = reader.read(&mut buffer) {
        tail.extend_from_slice(&buffer[..length]);
        if tail.len() > 2 * MAX_OUTPUT {
            tail.drain(..MAX_OUTPUT);
        }
    }
    String::from_utf8_lossy(&tail).into_owned()
}
