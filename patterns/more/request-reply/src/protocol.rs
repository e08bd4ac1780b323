//! The wire format and the errors, which the client and the server share.
//!
//! Each message is one line of JSON:
//!
//! ```text
//! {"id": 1, "ask": ...}       a request
//! {"id": 1, "answer": ...}    its reply
//! {"id": 1, "error": "..."}   its reply, if the server could not handle it
//! {"error": "..."}            the server's reason for closing the connection
//! ```
//!
//! Empty lines are ignored.

#![allow(dead_code, reason = "a copy of only the client or only the server uses half of this")]

use futures_util::{SinkExt, StreamExt};
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc;
use tokio_util::codec::{FramedRead, FramedWrite, LinesCodec};

/// The limit that stops a peer from filling our memory with one endless line.
const MAX_LINE_LENGTH: usize = 1 << 20;

/// How deeply a body may be nested. `serde_json` decodes 127 levels, and the message uses one.
const MAX_DEPTH: usize = 126;

/// The connection is closed, for the given reason.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the connection is closed: {0}")]
pub struct Closed(pub String);

/// The reason why a call got no reply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The handler panicked or timed out, or the request or reply was too long or nested too
    /// deeply. Other calls are not affected.
    #[error("{0}")]
    Failed(String),
    /// The connection closed before the reply arrived. The server may have handled the request.
    #[error(transparent)]
    Closed(#[from] Closed),
}

pub(super) struct Request {
    pub(super) id: u64,
    pub(super) body: Value,
}

pub(super) struct Reply {
    pub(super) id: u64,
    pub(super) result: Result<Value, CallError>,
}

pub(super) fn encode_request(id: u64, body: &Value) -> Result<String, CallError> {
    if is_deeper_than(body, MAX_DEPTH) {
        return Err(CallError::Failed("the request is nested more than 126 levels deep".into()));
    }
    let line = json!({ "id": id, "ask": body }).to_string();
    if line.len() > MAX_LINE_LENGTH {
        return Err(CallError::Failed("the request is longer than 1 MiB".into()));
    }
    Ok(line)
}

pub(super) fn encode_reply(id: u64, body: &Value) -> String {
    if is_deeper_than(body, MAX_DEPTH) {
        return encode_failure(id, "the reply is nested more than 126 levels deep");
    }
    let line = json!({ "id": id, "answer": body }).to_string();
    if line.len() > MAX_LINE_LENGTH {
        return encode_failure(id, "the reply is longer than 1 MiB");
    }
    line
}

pub(super) fn encode_failure(id: u64, reason: &str) -> String {
    json!({ "id": id, "error": reason }).to_string()
}

pub(super) fn encode_closed(Closed(reason): &Closed) -> String {
    json!({ "error": reason }).to_string()
}

/// Returns whether `value` has more than `levels` levels of arrays and objects.
fn is_deeper_than(value: &Value, levels: usize) -> bool {
    match value {
        Value::Array(_) | Value::Object(_) if levels == 0 => true,
        Value::Array(items) => items.iter().any(|item| is_deeper_than(item, levels - 1)),
        Value::Object(fields) => fields.values().any(|field| is_deeper_than(field, levels - 1)),
        _ => false,
    }
}

/// Reads messages. Its methods are cancel safe, because a partial line stays in its buffer.
pub(super) struct Reader<R> {
    lines: FramedRead<R, LinesCodec>,
}

impl<R: AsyncRead + Unpin> Reader<R> {
    pub(super) fn new(reader: R) -> Self {
        Self { lines: FramedRead::new(reader, LinesCodec::new_with_max_length(MAX_LINE_LENGTH)) }
    }

    /// Returns the next request, or `None` if the client has finished sending.
    pub(super) async fn next_request(&mut self) -> Result<Option<Request>, Closed> {
        let Some(mut message) = self.next_message().await? else { return Ok(None) };
        let Some(id) = message["id"].as_u64() else {
            return Err(Closed("a request needs a numeric `id`".into()));
        };
        Ok(Some(Request { id, body: message["ask"].take() }))
    }

    pub(super) async fn next_reply(&mut self) -> Result<Reply, Closed> {
        let Some(mut message) = self.next_message().await? else {
            return Err(Closed("the server disconnected".into()));
        };
        let Some(id) = message["id"].as_u64() else {
            return Err(Closed(format!("the server sent {message}")));
        };
        let result = match message["error"].as_str() {
            Some(reason) => Err(CallError::Failed(reason.into())),
            None => Ok(message["answer"].take()),
        };
        Ok(Reply { id, result })
    }

    async fn next_message(&mut self) -> Result<Option<Value>, Closed> {
        while let Some(line) = self.lines.next().await {
            let line = line.map_err(|error| Closed(error.to_string()))?;
            if !line.is_empty() {
                let message = serde_json::from_str(&line);
                return message.map(Some).map_err(|error| Closed(format!("invalid JSON: {error}")));
            }
        }
        Ok(None)
    }
}

/// Writes the lines from a channel until all its senders are dropped.
pub(super) async fn write_lines(
    writer: impl AsyncWrite + Unpin,
    mut lines: mpsc::Receiver<String>,
) -> Result<(), Closed> {
    let mut writer = FramedWrite::new(writer, LinesCodec::new());
    while let Some(line) = lines.recv().await {
        writer.send(line).await.map_err(|error| Closed(error.to_string()))?;
    }
    Ok(())
}
