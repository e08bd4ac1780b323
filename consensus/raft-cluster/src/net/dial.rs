//! Outgoing connections, which carry this node's requests.

use std::io;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::select;
use tokio::sync::watch;
use tokio::time::timeout;

use super::endpoint::{Connection, Endpoint};
use super::greeting::{Greeting, Purpose};
use super::outbox::Outbox;
use super::stream::Stream;
use crate::types::NodeId;

/// Keeps a connection to a peer open whenever the peer has an address.
pub(super) async fn keep_connected(
    endpoint: Arc<Endpoint>,
    peer: NodeId,
    mut addresses: watch::Receiver<Option<String>>,
) {
    loop {
        let address = addresses.wait_for(Option::is_some).await.map(|address| address.clone());
        // This fails when the network has stopped.
        let Ok(Some(address)) = address else { return };
        let ended = select! {
            ended = carry_requests(&endpoint, peer, &address) => ended,
            _ = addresses.changed() => Err("its address was changed or removed".into()),
        };
        let error = ended.err().unwrap_or_else(|| "the peer closed the connection".into());
        report(&endpoint, peer, &address, &error);
        // Try a new address at once.
        let _ = timeout(endpoint.options.retry, addresses.changed()).await;
    }
}

/// Records why there is no connection, and logs it unless the last attempt failed the same way.
fn report(endpoint: &Endpoint, peer: NodeId, address: &str, error: &str) {
    let mut peers = endpoint.peers.lock();
    let Some(state) = peers.get_mut(&peer) else { return };
    let previous = mem::replace(&mut state.last_error, error.to_owned());
    drop(peers);
    if previous != error {
        tracing::warn!(node = endpoint.options.node, peer, address, error, "no connection to peer");
    }
}

/// Connects, then sends requests and receives replies until the connection ends.
async fn carry_requests(endpoint: &Endpoint, peer: NodeId, address: &str) -> Result<(), String> {
    let connection = connect(endpoint, peer, address, Purpose::Raft).await?;
    let (outbox, frames) = Outbox::new(endpoint.options.max_pending_bytes);
    if let Some(state) = endpoint.peers.lock().get_mut(&peer) {
        state.outbox = Arc::downgrade(&outbox);
        state.last_error = "the connection is closing".into();
    }
    tracing::info!(node = endpoint.options.node, peer, address, "connected to peer");
    let ended = endpoint.exchange_frames(connection, frames, |frame| outbox.deliver(frame)).await;
    ended.map_err(|error| error.to_string())
}

/// Connects to a peer and exchanges greetings.
pub(super) async fn connect(
    endpoint: &Endpoint,
    peer: NodeId,
    address: &str,
    purpose: Purpose,
) -> Result<Connection, String> {
    let limit = endpoint.options.timeout;
    let socket = within(limit, "the peer cannot be reached", TcpStream::connect(address)).await?;
    // Send small messages at once. If this fails, the connection is only slower.
    let _ = socket.set_nodelay(true);
    let mut stream: Box<dyn Stream> = match &endpoint.options.tls {
        None => Box::new(socket),
        Some(tls) => within(limit, "the TLS handshake failed", tls.connect(peer, socket)).await?,
    };
    let greet = async {
        Greeting { purpose, ..endpoint.greeting(peer) }.write(&mut stream).await?;
        Greeting::read(&mut stream).await
    };
    let greeting = within(limit, "the peer sent no greeting", greet).await?;
    if greeting.node == 0 {
        return Err(format!("the peer refused: {}", greeting.info.escape_debug()));
    }
    if greeting.node != peer {
        return Err("this node refused: another node listens at that address".into());
    }
    let admitted = endpoint.admit(&greeting, None).await;
    admitted.map_err(|reason| format!("this node refused: {reason}"))?;
    within(limit, "the identity check failed", endpoint.establish(&greeting, stream)).await
}

/// Runs one step with a timeout, and adds `context` to its error.
async fn within<T>(
    limit: Duration,
    context: &str,
    step: impl Future<Output = io::Result<T>>,
) -> Result<T, String> {
    let result = timeout(limit, step).await.map_err(io::Error::from).flatten();
    result.map_err(|error| format!("{context}: {error}"))
}
