//! Conversions between [`Shutdown`] and tokio-util's [`CancellationToken`].
//!
//! A background task links the two, so that stopping either one stops the other. It lives until
//! that happens, because a token does not tell when its last clone has been dropped.

use tokio_util::sync::CancellationToken;

use super::lock::Shutdown;

/// Creates a `Shutdown` that stops when the token is cancelled, and cancels the token when it stops.
///
/// This spawns a task that lives until then, and panics outside a tokio runtime.
impl From<CancellationToken> for Shutdown {
    fn from(token: CancellationToken) -> Self {
        let shutdown = Self::new();
        link(shutdown.clone(), token);
        shutdown
    }
}

/// Creates a token that is cancelled when the `Shutdown` stops, and stops it when it is cancelled.
///
/// This spawns a task that lives until then, and panics outside a tokio runtime. So convert once,
/// and give each request a clone or a child of the token.
impl From<Shutdown> for CancellationToken {
    fn from(shutdown: Shutdown) -> Self {
        let token = Self::new();
        link(shutdown, token.clone());
        token
    }
}

fn link(shutdown: Shutdown, token: CancellationToken) {
    // If one has stopped already, the other must not appear to be running until the task starts.
    if shutdown.is_stopping() || token.is_cancelled() {
        shutdown.stop();
        token.cancel();
    }

    tokio::spawn(async move {
        shutdown.run(token.cancelled()).await;
        shutdown.stop();
        token.cancel();
    });
}
