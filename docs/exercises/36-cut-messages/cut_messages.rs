//! On a TCP connection, each message is sent as two bytes for its length and then its content. The
//! tests on one machine pass, but in production some messages arrive cut off, and garbage follows.
//!
//! Fix `read_message`. It must return a message as soon as that is complete, and an error if a read
//! fails or the connection closes in the middle of a message. It need not be cancel safe. The
//! future must be `Send`, and must wait without polling in a loop or blocking its thread.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt};

/// Returns the next message, or `None` if the connection has closed after the previous one.
pub async fn read_message(socket: &mut (impl AsyncRead + Unpin)) -> io::Result<Option<Vec<u8>>> {
    let mut header = [0; 2];
    // `read` returns the number of bytes that it has read. That is 0 if the connection has closed.
    if socket.read(&mut header).await? == 0 {
        return Ok(None);
    }
    let mut content = vec![0; u16::from_be_bytes(header).into()];
    let length = socket.read(&mut content).await?;
    content.truncate(length);
    Ok(Some(content))
}
