//! The server's end of a connection, which a test operates by hand.

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream};

use crate::with_timeout;

pub(crate) struct FakeServer {
    pub(crate) stream: BufReader<DuplexStream>,
}

impl FakeServer {
    pub(crate) fn new(stream: DuplexStream) -> Self {
        Self { stream: BufReader::new(stream) }
    }

    pub(crate) async fn next_request(&mut self) -> Value {
        let mut line = String::new();
        with_timeout(self.stream.read_line(&mut line)).await.unwrap();
        serde_json::from_str(&line).unwrap()
    }

    pub(crate) async fn reply(&mut self, request: &Value, body: &str) {
        let line = format!("{}\n", json!({ "id": request["id"], "answer": body }));
        with_timeout(self.stream.write_all(line.as_bytes())).await.unwrap();
    }
}
