//! Solves the exercise `cut-messages`: reading messages however the network splits them.
//!
//! `read_exact` reads until its buffer is full, and fails if the connection closes first. Only
//! before the first byte is a closed connection not an error, so the header starts with a plain
//! `read`.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt};

/// Returns the next message, or `None` if the connection has closed after the previous one.
pub async fn read_message(socket: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<Vec<u8>>> {
    let mut header = [0; 2];
    // `read` returns the number of bytes that it has read. That is 0 if the connection has closed.
    let length = socket.read(&mut header).await?;
    if length == 0 {
        return Ok(None);
    }
    socket.read_exact(&mut header[length..]).await?;
    let mut content = vec![0; u16::from_be_bytes(header).into()];
    socket.read_exact(&mut content).await?;
    Ok(Some(content))
}
