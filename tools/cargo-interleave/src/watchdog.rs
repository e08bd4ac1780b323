//! Runs a test binary with a timeout, so that no test can hang the command.

use std::io::{self, Read};
use std::process::{Command, Output, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::{Duration, Instant};

/// Runs `command` and collects the streams that are piped. After `timeout` it kills the process
/// and returns `None`.
#[expect(clippy::disallowed_methods, reason = "std cannot wait for a process with a timeout")]
pub(crate) fn run(command: &mut Command, timeout: Duration) -> io::Result<Option<Output>> {
    let start = Instant::now();
    let time_left = || timeout.saturating_sub(start.elapsed());
    let mut child = command.stdin(Stdio::null()).spawn()?;
    let stdout = read_in_background(child.stdout.take());
    let stderr = read_in_background(child.stderr.take());
    if let Ok(stdout) = stdout.recv_timeout(time_left())
        && let Ok(stderr) = stderr.recv_timeout(time_left())
    {
        // The pipes are closed, so the process has almost certainly ended.
        while !time_left().is_zero() {
            if let Some(status) = child.try_wait()? {
                return Ok(Some(Output { status, stdout: stdout?, stderr: stderr? }));
            }
            thread::sleep(Duration::from_millis(1));
        }
    }
    child.kill()?;
    child.wait()?;
    Ok(None)
}

/// Reads `pipe` to its end on a new thread, and sends the bytes to the returned channel.
///
/// The thread is never joined, because a process that the test has started may keep the pipe open.
fn read_in_background(pipe: Option<impl Read + Send + 'static>) -> Receiver<io::Result<Vec<u8>>> {
    let (sender, receiver) = mpsc::sync_channel(1);
    thread::spawn(move || {
        let mut bytes = Vec::new();
        let result = pipe.map_or(Ok(0), |mut pipe| pipe.read_to_end(&mut bytes));
        _ = sender.send(result.map(|_| bytes));
    });
    receiver
}
