//! An actor on its own thread owns a log file. Async tasks and plain threads send it lines through
//! one bounded `flume` channel.
//!
//! flume fits because senders can either await or block, and because the receiver can block with a
//! deadline, which tokio's cannot. Three rules keep it safe:
//!
//! - Only the thread receives. A cancelled `recv_async` can lose another receiver's wakeup.
//! - A cancelled `send_async` does not hold up other senders, but it may have sent its line. Do not
//!   send the line again.
//! - No caller waits for a reply. flume keeps queued messages after the receiver is gone, so a
//!   caller would wait forever if the thread ended with the request still queued.
//!
//! `cargo run -p actor --example log_file`

use std::error::Error;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::time::{Duration, Instant};
use std::{env, process, thread};

use flume::{Receiver, Sender};
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

const FLUSH_INTERVAL: Duration = Duration::from_millis(50);
const MAILBOX_CAPACITY: usize = 64;
const BACKUP_FILES: usize = 1_000;
const CLIENTS: usize = 10;
const REQUESTS_PER_CLIENT: usize = 100;

/// Writes lines until all senders are dropped, and flushes each one within `FLUSH_INTERVAL`.
///
/// An error drops the mailbox, so that senders fail instead of waiting for space.
#[expect(clippy::needless_pass_by_value, reason = "returning must drop the mailbox")]
fn run_actor(file: File, mailbox: Receiver<String>) -> io::Result<()> {
    let mut file = BufWriter::new(file);
    while let Ok(line) = mailbox.recv() {
        writeln!(file, "{line}")?;

        let deadline = Instant::now() + FLUSH_INTERVAL;
        // `recv_deadline` returns queued lines even after the deadline, so check the time too.
        while Instant::now() < deadline {
            let Ok(line) = mailbox.recv_deadline(deadline) else { break };
            writeln!(file, "{line}")?;
        }
        file.flush()?;
    }
    Ok(())
}

/// Runs one task per client, each of which logs its requests.
async fn serve_clients(log: &Sender<String>) {
    let mut clients = JoinSet::new();
    for client in 1..=CLIENTS {
        let log = log.clone();
        clients.spawn(async move {
            for request in 1..=REQUESTS_PER_CLIENT {
                let line = format!("served request {request} of client {client}");
                log.send_async(line).await.expect("the log is writable");
            }
        });
    }
    clients.join_all().await;
}

fn main() -> Result<(), Box<dyn Error>> {
    let path = env::temp_dir().join(format!("actor-example-{}.log", process::id()));
    let file = File::create_new(&path)?;
    let (log, mailbox) = flume::bounded(MAILBOX_CAPACITY);
    let actor = thread::spawn(move || run_actor(file, mailbox));

    let backup_log = log.clone();
    let backup = thread::spawn(move || {
        for number in 1..=BACKUP_FILES {
            backup_log.send(format!("backed up file {number}")).expect("the log is writable");
        }
    });

    Runtime::new()?.block_on(serve_clients(&log));
    backup.join().expect("the backup panicked");

    // Dropping the last sender makes the actor write the remaining lines and exit.
    drop(log);
    actor.join().expect("the actor panicked")?;

    let lines = fs::read_to_string(&path)?.lines().count();
    fs::remove_file(path)?;
    println!("{lines} lines from ten tasks and one thread");
    assert_eq!(lines, BACKUP_FILES + CLIENTS * REQUESTS_PER_CLIENT);
    Ok(())
}
