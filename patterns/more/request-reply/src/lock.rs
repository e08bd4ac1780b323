//! A client that keeps its pending calls in a map behind a mutex.
//!
//! A call adds itself to the map under a fresh ID and then queues its request. A background task
//! writes the requests, reads the replies, and passes each reply to the call with the same ID.
//!
//! When the connection closes, the map is replaced by the reason, under the same lock. So a call
//! either was in the map and is told, or finds the reason there. It cannot be left waiting.

use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;

pub use super::protocol::{CallError, Closed};
use super::protocol::{Reader, encode_request, write_lines};

/// The number of requests that can be queued for writing before callers have to wait.
const QUEUE_CAPACITY: usize = 100;

/// Makes concurrent calls over one connection.
///
/// Clones share the connection. Dropping the last clone closes it.
#[derive(Clone, Debug)]
pub struct Client {
    shared: Arc<Shared>,
    outbox: mpsc::Sender<String>,
    /// Dropping the set aborts the task, even if it is stuck writing.
    _task: Arc<JoinSet<()>>,
}

#[derive(Debug)]
struct Shared {
    next_id: AtomicU64,
    state: Mutex<State>,
}

#[derive(Debug)]
enum State {
    Open { pending: BTreeMap<u64, ReplySender> },
    Closed(Closed),
}

type ReplySender = oneshot::Sender<Result<Value, CallError>>;

impl Client {
    /// Creates a client that uses `connection`. For TCP, first set the options on the recipe's page.
    ///
    /// # Panics
    ///
    /// If called outside a tokio runtime.
    pub fn new(connection: impl AsyncRead + AsyncWrite + Send + 'static) -> Self {
        let state = Mutex::new(State::Open { pending: BTreeMap::new() });
        let shared = Arc::new(Shared { next_id: AtomicU64::new(1), state });
        let (outbox, lines) = mpsc::channel(QUEUE_CAPACITY);

        // The guard also fails the calls if the task is dropped because its runtime shuts down.
        let guard = scopeguard::guard(Arc::clone(&shared), |shared| {
            shared.close(&Closed("the client's task has stopped".into()));
        });
        let mut task = JoinSet::new();
        task.spawn(async move {
            let (reader, writer) = tokio::io::split(connection);
            // Both run at once, because the server may stop reading until we read its replies.
            let reason = tokio::select! {
                biased;
                reason = guard.route_replies(Reader::new(reader)) => reason,
                Err(reason) = write_lines(writer, lines) => reason,
            };
            guard.close(&reason);
        });

        Self { shared, outbox, _task: Arc::new(task) }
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
        let id = self.shared.next_id.fetch_add(1, Ordering::Relaxed);
        let line = encode_request(id, &request)?;

        // Register before sending, or the reply could arrive first and be discarded.
        let (sender, reply) = oneshot::channel();
        self.shared.register(id, sender)?;
        scopeguard::defer! {
            self.shared.unregister(id);
        }

        // Sending fails if the connection is closing, and then the reason arrives as the reply.
        let _ = self.outbox.send(line).await;
        reply.await.expect("every registered call gets a reply or an error")
    }

    /// Returns `true` if the connection is known to be closed, so that every call will fail.
    pub fn is_closed(&self) -> bool {
        matches!(*self.shared.state.lock(), State::Closed(_))
    }
}

impl Shared {
    fn register(&self, id: u64, sender: ReplySender) -> Result<(), Closed> {
        match &mut *self.state.lock() {
            State::Open { pending } => pending.insert(id, sender),
            State::Closed(reason) => return Err(reason.clone()),
        };
        Ok(())
    }

    fn unregister(&self, id: u64) -> Option<ReplySender> {
        match &mut *self.state.lock() {
            State::Open { pending } => pending.remove(&id),
            State::Closed(_) => None,
        }
    }

    /// Passes replies to their calls until the connection closes, and returns the reason.
    async fn route_replies(&self, mut reader: Reader<impl AsyncRead + Unpin>) -> Closed {
        loop {
            let reply = match reader.next_reply().await {
                Ok(reply) => reply,
                Err(reason) => return reason,
            };
            // The reply to a cancelled call is discarded.
            if let Some(sender) = self.unregister(reply.id) {
                let _ = sender.send(reply.result);
            }
        }
    }

    /// Fails all pending and future calls. Only the first reason is kept.
    fn close(&self, reason: &Closed) {
        let mut state = self.state.lock();
        let State::Open { pending } = &mut *state else { return };
        let pending = mem::take(pending);
        *state = State::Closed(reason.clone());
        drop(state);

        for sender in pending.into_values() {
            let _ = sender.send(Err(reason.clone().into()));
        }
    }
}
