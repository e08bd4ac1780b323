//! A chat client shows the lines from its server, and notices from the rest of the program. Now and
//! then, the start of a line is missing.
//!
//! Fix `run`. It must show each line when it is complete, and each notice at once, even if a line
//! has only partly arrived. The text is UTF-8, and the last line may end without a newline. If a
//! read fails, it must return the error. The channel of the notices may close at any time. The
//! future must be `Send`, and must wait without polling in a loop or blocking its thread.

use std::io;

use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};
use tokio::sync::mpsc::Receiver;

/// Shows lines and notices until the server closes the connection.
pub async fn run(
    socket: impl AsyncRead + Unpin + Send + 'static,
    mut notices: Receiver<String>,
    show: impl Fn(&str),
) -> io::Result<()> {
    let mut socket = BufReader::new(socket);
    loop {
        let mut line = String::new();
        // `select!` waits for both futures, and runs the branch of the one that completes first.
        tokio::select! {
            length = socket.read_line(&mut line) => match length? {
                0 => return Ok(()),
                _ => show(line.trim_end()),
            },
            Some(notice) = notices.recv() => show(&notice),
        }
    }
}
