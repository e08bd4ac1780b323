//! Solves the exercise `chat`: reading lines in a `select!` loop.
//!
//! `Lines` keeps an incomplete line in itself and not in the future of `next_line`. It outlives the
//! loop, so `select!` can drop that future without losing anything.

use std::io;

use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};
use tokio::sync::mpsc::Receiver;

/// Shows lines and notices until the server closes the connection.
pub async fn run(
    socket: impl AsyncRead + Unpin + Send + 'static,
    mut notices: Receiver<String>,
    show: impl Fn(&str),
) -> io::Result<()> {
    let mut lines = BufReader::new(socket).lines();
    loop {
        // `select!` waits for both futures, and runs the branch of the one that completes first.
        tokio::select! {
            line = lines.next_line() => match line? {
                None => return Ok(()),
                Some(line) => show(&line),
            },
            Some(notice) = notices.recv() => show(&notice),
        }
    }
}
