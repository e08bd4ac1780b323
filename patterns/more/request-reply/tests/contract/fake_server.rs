//! A fake server for the tests of the client.
//!
//! It does nothing on its own. A test reads each request and decides when to reply, and in which
//! order. Dropping the server closes the connection.

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream};

use crate::support::with_timeout;

/// The server's end of an in-memory connection.
pub(crate) struct FakeServer {
    /// Tests use this directly to send invalid data, or to see whether the client has disconnected.
    pub(crate) stream: BufReader<DuplexStream>,
}

impl FakeServer {
    pub(crate) fn new(stream: DuplexStream) -> Self {
        Self { stream: BufReader::new(stream) }
    }

    /// Reads one request, such as `{"id": 1, "ask": "ping"}`.
    pub(crate) async fn next_request(&mut self) -> Value {
        let mut line = String::new();
        with_timeout(self.stream.read_line(&mut line)).await.unwrap();
        serde_json::from_str(&line).unwrap()
    }

    /// Sends `body` as the reply to `request`.
    pub(crate) async fn reply(&mut self, request: &Value, body: &str) {
        let line = format!("{}\n", json!({ "id": request["id"], "answer": body }));
        with_timeout(self.stream.write_all(line.as_bytes())).await.unwrap();
    }
}
