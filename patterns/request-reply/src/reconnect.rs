//! A client that opens a new connection when the previous one has closed.
//!
//! It never resends a request. When a connection breaks, the client cannot know whether the server
//! handled the calls in flight, so they fail and their callers decide whether a retry is safe.

use std::sync::Arc;
use std::{fmt, io};

use futures_util::future::BoxFuture;
use futures_util::{FutureExt, TryFutureExt};
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Mutex;

use super::lock::Client;
pub use super::protocol::CallError;

/// Makes concurrent calls over one connection, which it opens whenever a call needs one.
///
/// Clones share the connection. Dropping the last clone closes it.
#[derive(Clone)]
pub struct ReconnectingClient {
    connect: Arc<dyn Fn() -> BoxFuture<'static, io::Result<Client>> + Send + Sync>,
    /// An async mutex, held while connecting, so that concurrent calls share one new connection.
    current: Arc<Mutex<Option<Client>>>,
}

impl ReconnectingClient {
    /// Creates a client that opens connections with `connect`, starting at the first call.
    pub fn new<F, C>(connect: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = io::Result<C>> + Send + 'static,
        C: AsyncRead + AsyncWrite + Send + 'static,
    {
        let connect = move || connect().map_ok(Client::new).boxed();
        Self { connect: Arc::new(connect), current: Arc::default() }
    }

    /// Connects if necessary, sends a request once, and waits for its reply.
    ///
    /// Each call makes at most one attempt to connect, and calls take turns to do so. There is no
    /// built-in timeout or backoff.
    ///
    /// # Errors
    ///
    /// [`CallError::Connect`] if connecting fails, and otherwise the errors of [`Client::call`].
    ///
    /// # Cancel safety
    ///
    /// Dropping the future affects no other call: if it was connecting, the next call takes over.
    /// The server may still handle the request, in which case the reply is discarded.
    pub async fn call(&self, request: Value) -> Result<Value, CallError> {
        let client = self.connected_client().await?;
        client.call(request).await
    }

    async fn connected_client(&self) -> Result<Client, CallError> {
        let mut current = self.current.lock().await;
        if let Some(client) = &*current
            && !client.is_closed()
        {
            return Ok(client.clone());
        }

        let attempt = (self.connect)().await;
        let client = attempt.map_err(|error| CallError::Connect(error.to_string()))?;
        *current = Some(client.clone());
        Ok(client)
    }
}

impl fmt::Debug for ReconnectingClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReconnectingClient").field("current", &self.current).finish_non_exhaustive()
    }
}
