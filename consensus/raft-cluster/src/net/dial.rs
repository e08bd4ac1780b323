//! Outgoing connections, which carry this node's requests.

use std::io;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::select;
use tokio::sync::watch;
use tokio::time::timeout;

use super::TIMEOUT;
use super::connection::Connection;
use super::greeting::Greeting;
use super::outbox::Outbox;
use super::stream::Stream;
use super::wire::Wire;
use crate::types::NodeId;

/// The pause before a peer is dialed again.
const RETRY: Duration = Duration::from_millis(200);

/// Keeps a connection to a peer open whenever the peer has an address.
pub(super) async fn keep_connected(
    wire: Arc<Wire>,
    peer: NodeId,
    mut addresses: watch::Receiver<Option<String>>,
) {
    loop {
        let address = addresses.wait_for(Option::is_some).await.map(|address| address.clone());
        // This fails when the network has stopped.
        let Ok(Some(address)) = address else { return };
        let ended = select! {
            ended = carry_requests(&wire, peer, &address) => ended,
            _ = addresses.changed() => Err("its address was changed or removed".into()),
        };
        let error = ended.err().unwrap_or_else(|| "the peer closed the connection".into());
        report(&wire, peer, &address, &error);
        // Try a new address at once.
        let _ = timeout(RETRY, addresses.changed()).await;
    }
}

/// Records why there is no connection, and logs it unless the last attempt failed the same way.
fn report(wire: &Wire, peer: NodeId, address: &str, error: &str) {
    let mut peers = wire.peers.lock();
    let Some(state) = peers.get_mut(&peer) else { return };
    let previous = mem::replace(&mut state.last_error, error.to_owned());
    drop(peers);
    if previous != error {
        tracing::warn!(node = wire.node, peer, address, error, "no connection to peer");
    }
}

/// Connects, then sends requests and receives replies until the connection ends.
async fn carry_requests(wire: &Wire, peer: NodeId, address: &str) -> Result<(), String> {
    let connection = connect(wire, peer, address).await?;
    let (outbox, frames) = Outbox::new();
    if let Some(state) = wire.peers.lock().get_mut(&peer) {
        state.outbox = Arc::downgrade(&outbox);
        state.last_error = "the connection is closing".into();
    }
    tracing::info!(node = wire.node, peer, address, "connected to peer");
    let ended = connection.exchange_frames(&wire.identity, frames, |frame| outbox.deliver(frame));
    ended.await.map_err(|error| error.to_string())
}

/// Connects to a peer, and checks that it is the right one.
async fn connect(wire: &Wire, peer: NodeId, address: &str) -> Result<Connection, String> {
    let socket = within("the peer cannot be reached", TcpStream::connect(address)).await?;
    // Send small messages at once. If this fails, the connection is only slower.
    let _ = socket.set_nodelay(true);
    let mut stream: Box<dyn Stream> = match &wire.tls {
        None => Box::new(socket),
        Some(tls) => within("the TLS handshake failed", tls.connect(peer, socket)).await?,
    };
    let greet = async {
        wire.greeting(peer).write(&mut stream).await?;
        Greeting::read(&mut stream).await
    };
    let greeting = within("the peer sent no greeting", greet).await?;
    if greeting.node == 0 {
        return Err(format!("the peer refused: {}", greeting.info.escape_debug()));
    }
    if greeting.node != peer {
        return Err("this node refused: another node listens at that address".into());
    }
    within("the identity check failed", Connection::establish(wire, greeting, stream)).await
}

/// Runs one step with a timeout, and adds `context` to its error.
async fn within<T>(context: &str, step: impl Future<Output = io::Result<T>>) -> Result<T, String> {
    let result = timeout(TIMEOUT, step).await.map_err(io::Error::from).flatten();
    result.map_err(|error| format!("{context}: {error}"))
}
