//! A client in which one task owns the map of pending calls.
//!
//! A caller sends the task its request and a oneshot channel for the reply. The task assigns an ID,
//! writes the request, and passes each reply to the call with the same ID.
//!
//! When the connection closes, the task sends the reason on a watch channel that every caller also
//! waits for. Dropping the oneshot senders would not be enough: a call that is queued just as the
//! task is dropped stays in the queue, and its caller would wait forever.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;

pub use super::protocol::{CallError, Closed};
use super::protocol::{Reader, encode_request, write_lines};

/// The number of calls that can be queued for the task before callers have to wait.
const QUEUE_CAPACITY: usize = 100;

/// Makes concurrent calls over one connection.
///
/// Clones share the connection. Dropping the last clone closes it.
#[derive(Clone, Debug)]
pub struct Client {
    calls: mpsc::Sender<Call>,
    /// The connection is closed once this value has changed or its sender is gone.
    close_reason: watch::Receiver<Closed>,
    /// Dropping the set aborts the task, even if it is stuck writing.
    _task: Arc<JoinSet<()>>,
}

struct Call {
    request: Value,
    reply: ReplySender,
}

type ReplySender = oneshot::Sender<Result<Value, CallError>>;

impl Client {
    /// Creates a client that uses `connection`.
    ///
    /// # Panics
    ///
    /// If called outside a tokio runtime.
    pub fn new(connection: impl AsyncRead + AsyncWrite + Send + 'static) -> Self {
        let (calls, inbox) = mpsc::channel(QUEUE_CAPACITY);
        let (closed, close_reason) = watch::channel(Closed("the client's task has stopped".into()));

        let mut task = JoinSet::new();
        task.spawn(run_connection(connection, inbox, closed));
        Self { calls, close_reason, _task: Arc::new(task) }
    }

    /// Sends a request and waits for its reply. There is no built-in timeout.
    ///
    /// # Errors
    ///
    /// If the connection closes first, or if the server could not handle this request.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future affects no other call. The server may still handle the request, in which
    /// case the reply is discarded.
    pub async fn call(&self, request: Value) -> Result<Value, CallError> {
        let (sender, mut reply) = oneshot::channel();
        // Sending fails if the task has ended, and then the wait below ends too.
        let _ = self.calls.send(Call { request, reply: sender }).await;

        let mut close_reason = self.close_reason.clone();
        tokio::select! {
            biased;
            _ = close_reason.changed() => {}
            Ok(result) = &mut reply => return result,
        }

        // The reply may have arrived just before the connection closed.
        reply.try_recv().unwrap_or_else(|_| Err(close_reason.borrow().clone().into()))
    }

    /// Returns `true` if the connection is known to be closed, so that every call will fail.
    pub fn is_closed(&self) -> bool {
        self.close_reason.has_changed().unwrap_or(true)
    }
}

async fn run_connection(
    connection: impl AsyncRead + AsyncWrite,
    mut inbox: mpsc::Receiver<Call>,
    closed: watch::Sender<Closed>,
) {
    let (reader, writer) = tokio::io::split(connection);
    let (outbox, lines) = mpsc::channel(1);
    let mut pending = PendingCalls::default();

    // Both run at once, because the server may stop reading until we read its replies.
    let reason = tokio::select! {
        biased;
        reason = dispatch(Reader::new(reader), &mut inbox, &outbox, &mut pending) => reason,
        Err(reason) = write_lines(writer, lines) => reason,
    };
    closed.send_replace(reason);
}

/// Starts calls and passes replies to them until the connection closes, and returns the reason.
async fn dispatch(
    mut reader: Reader<impl AsyncRead + Unpin>,
    inbox: &mut mpsc::Receiver<Call>,
    outbox: &mpsc::Sender<String>,
    pending: &mut PendingCalls,
) -> Closed {
    loop {
        // Reserve space before taking a call, so that a full outbox never stops us from reading.
        let next_call = async {
            let slot = outbox.reserve().await.ok()?;
            let call = inbox.recv().await?;
            Some((slot, call))
        };

        tokio::select! {
            biased;
            reply = reader.next_reply() => match reply {
                Ok(reply) => pending.finish(reply.id, reply.result),
                Err(reason) => return reason,
            },
            Some((slot, call)) = next_call => {
                let id = pending.insert(call.reply);
                match encode_request(id, &call.request) {
                    Ok(line) => slot.send(line),
                    Err(error) => pending.finish(id, Err(error)),
                }
            }
        }
    }
}

/// The calls that are waiting for a reply, by ID.
#[derive(Default)]
pub(super) struct PendingCalls {
    pub(super) senders: BTreeMap<u64, ReplySender>,
    last_id: u64,
    /// The size of the map at which cancelled calls are removed next.
    sweep_at: usize,
}

impl PendingCalls {
    /// Adds a call and returns its ID.
    pub(super) fn insert(&mut self, sender: ReplySender) -> u64 {
        // A cancelled call cannot remove itself, and its reply may never come. Sweeping each time
        // the map has doubled keeps the average cost per call constant.
        if self.senders.len() >= self.sweep_at {
            self.senders.retain(|_, sender| !sender.is_closed());
            self.sweep_at = 2 * self.senders.len();
        }

        self.last_id += 1;
        self.senders.insert(self.last_id, sender);
        self.last_id
    }

    fn finish(&mut self, id: u64, result: Result<Value, CallError>) {
        // The reply to a cancelled call is discarded.
        if let Some(sender) = self.senders.remove(&id) {
            let _ = sender.send(result);
        }
    }
}
