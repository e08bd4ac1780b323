//! Incoming connections, which carry the requests of other nodes.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::select;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

use super::TIMEOUT;
use super::connection::Connection;
use super::frame::{Frame, invalid};
use super::greeting::Greeting;
use super::local::IncomingCall;
use super::outbox::MAX_UNANSWERED;
use super::stream::Stream;
use super::wire::Wire;
use crate::traits::Answerer;

/// The limit on connections that have not been accepted yet. That takes a node only a moment, so the
/// oldest connection is closed first.
const MAX_UNIDENTIFIED: usize = 64;
/// The pause after a failed `accept`, which usually means that no file descriptor is free.
const ACCEPT_RETRY: Duration = Duration::from_millis(20);
/// The limit on what is read from a refused connection before it is closed.
const MAX_DRAINED_BYTES: u64 = 64 << 10;

/// Accepts connections forever.
pub(super) async fn listen(wire: Arc<Wire>, listener: TcpListener) {
    loop {
        let Ok((socket, _)) = listener.accept().await else {
            #[expect(
                clippy::disallowed_methods,
                reason = "nothing signals a free file descriptor"
            )]
            sleep(ACCEPT_RETRY).await;
            continue;
        };
        let evicted = register_unidentified(&wire);
        tokio::spawn(handle(Arc::clone(&wire), socket, evicted));
    }
}

/// Registers a new connection. The result completes if it must make way for a newer one.
fn register_unidentified(wire: &Wire) -> oneshot::Receiver<()> {
    let (keep_open, evicted) = oneshot::channel();
    let mut unidentified = wire.unidentified.lock();
    unidentified.retain(|connection| !connection.is_closed());
    if unidentified.len() >= MAX_UNIDENTIFIED {
        unidentified.pop_front();
    }
    unidentified.push_back(keep_open);
    evicted
}

/// Serves one connection until it ends.
async fn handle(wire: Arc<Wire>, socket: TcpStream, evicted: oneshot::Receiver<()>) {
    let accepted = select! {
        accepted = timeout(TIMEOUT, accept(&wire, socket)) => accepted,
        _ = evicted => return,
    };
    let Ok(Some(connection)) = accepted else { return };
    // The node may have lost its previous connection without this side noticing, so close that one.
    let (keep_open, replaced) = oneshot::channel();
    wire.accepted.lock().insert(connection.peer, keep_open);
    select! {
        // The side that dialed reports errors, and connects again.
        _ = answer_requests(&wire, connection) => {}
        _ = replaced => {}
    }
}

/// Reads the greeting, and answers with this node's own or with the reason for refusing. Returns
/// `None` if the connection was refused or has failed.
async fn accept(wire: &Wire, socket: TcpStream) -> Option<Connection> {
    // Send small messages at once. If this fails, the connection is only slower.
    let _ = socket.set_nodelay(true);
    let mut stream: Box<dyn Stream> = match &wire.tls {
        None => Box::new(socket),
        Some(tls) => match tls.accept(socket).await {
            Ok(stream) => stream,
            Err(socket) => {
                close_gently(Box::new(socket)).await;
                return None;
            }
        },
    };
    let greeting = match check_greeting(wire, &mut stream).await {
        Ok(greeting) => greeting,
        Err(reason) => {
            // Not a warning, because any host can trigger it. The side that dialed logs one.
            tracing::debug!(node = wire.node, reason, "refused a connection");
            Greeting { info: reason, ..Greeting::default() }.write(&mut stream).await.ok()?;
            close_gently(stream).await;
            return None;
        }
    };
    wire.greeting(greeting.node).write(&mut stream).await.ok()?;
    Connection::establish(wire, greeting, stream).await.ok()
}

/// Reads the greeting, or returns the reason for refusing it.
async fn check_greeting(wire: &Wire, stream: &mut Box<dyn Stream>) -> Result<Greeting, String> {
    let greeting = Greeting::read(stream).await.map_err(|error| error.to_string())?;
    if greeting.node == 0 {
        return Err("0 is not a valid node ID".into());
    }
    if !stream.may_be(greeting.node) {
        return Err("the certificate belongs to another node; node N needs one for node-N".into());
    }
    if greeting.to != wire.node {
        return Err("another node listens at that address; check the addresses of the peers".into());
    }
    if greeting.node == wire.node {
        return Err("both nodes have the same ID; node IDs must be unique".into());
    }
    Ok(greeting)
}

/// Drains a refused connection. Closing it with unread data would reset it, and the other side
/// might never see the reason.
async fn close_gently(mut stream: Box<dyn Stream>) {
    let Ok(()) = stream.shutdown().await else { return };
    let _ = tokio::io::copy(&mut stream.take(MAX_DRAINED_BYTES), &mut tokio::io::sink()).await;
}

/// Passes each request to the local node or service, and sends the reply when it is ready.
async fn answer_requests(wire: &Wire, connection: Connection) -> io::Result<()> {
    let from = connection.peer;
    let (queue, replies) = mpsc::channel(MAX_UNANSWERED);
    let handle = |frame| {
        // A correct node never has more requests in flight than the queue holds.
        let slot = queue.clone().try_reserve_owned();
        let slot = slot.map_err(|_| invalid("the peer has too many unanswered requests"))?;
        match frame {
            Frame::Request(number, request) => {
                let answer = Answerer::new(move |reply| {
                    slot.send(Frame::Reply(number, reply).to_bytes());
                });
                wire.local()?.serve(from, request, answer);
            }
            Frame::Call(number, request) => {
                wire.local()?.call(IncomingCall { request, number, slot: Some(slot) });
            }
            _ => return Err(invalid("the peer sent something other than a request")),
        }
        Ok(())
    };
    connection.exchange_frames(&wire.identity, replies, handle).await
}
