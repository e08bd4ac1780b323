//! Incoming connections, which carry the requests of other nodes.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::select;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

use super::endpoint::{Connection, Endpoint};
use super::frame::{Frame, invalid};
use super::greeting::{Greeting, Purpose};
use super::local::IncomingCall;
use super::outbox::MAX_UNANSWERED;
use super::stream::Stream;
use crate::traits::Answerer;

/// The limit on connections that have not sent a greeting. A node sends one at once, so the oldest
/// connection is closed first.
const MAX_UNIDENTIFIED: usize = 64;
/// The pause after a failed `accept`, which usually means that no file descriptor is free.
const ACCEPT_RETRY: Duration = Duration::from_millis(20);
/// The limit on what is read from a refused connection before it is closed.
const MAX_DRAINED_BYTES: u64 = 64 << 10;

enum Accepted {
    /// `replaced` completes when the same node connects again.
    Raft {
        connection: Connection,
        replaced: oneshot::Receiver<()>,
    },
    Application(Connection),
}

/// Accepts connections forever.
pub(super) async fn listen(endpoint: Arc<Endpoint>, listener: TcpListener) {
    loop {
        let Ok((socket, _)) = listener.accept().await else {
            #[expect(
                clippy::disallowed_methods,
                reason = "nothing signals a free file descriptor"
            )]
            sleep(ACCEPT_RETRY).await;
            continue;
        };
        let evicted = register_unidentified(&endpoint);
        tokio::spawn(handle(Arc::clone(&endpoint), socket, evicted));
    }
}

/// Registers a new connection. The result completes if it must make way for a newer one.
fn register_unidentified(endpoint: &Endpoint) -> oneshot::Receiver<()> {
    let (keep_open, evicted) = oneshot::channel();
    let mut unidentified = endpoint.unidentified.lock();
    unidentified.retain(|connection| !connection.is_closed());
    if unidentified.len() >= MAX_UNIDENTIFIED {
        unidentified.pop_front();
    }
    unidentified.push_back(keep_open);
    evicted
}

/// Serves one connection until it ends.
async fn handle(endpoint: Arc<Endpoint>, socket: TcpStream, evicted: oneshot::Receiver<()>) {
    let accepted = select! {
        accepted = timeout(endpoint.options.timeout, accept(&endpoint, socket)) => accepted,
        _ = evicted => return,
    };
    match accepted {
        Ok(Some(Accepted::Raft { connection, replaced })) => select! {
            // The side that dialed reports errors, and connects again.
            _ = answer_requests(&endpoint, connection) => {}
            _ = replaced => {}
        },
        Ok(Some(Accepted::Application(connection))) => {
            if let Some(local) = endpoint.local() {
                local.opened(connection.peer, connection.stream);
            }
        }
        Ok(None) | Err(_) => {}
    }
}

/// Reads the greeting, and answers with this node's own or with the reason for refusing. Returns
/// `None` if the connection was refused or has failed.
async fn accept(endpoint: &Endpoint, socket: TcpStream) -> Option<Accepted> {
    // Send small messages at once. If this fails, the connection is only slower.
    let _ = socket.set_nodelay(true);
    let mut stream: Box<dyn Stream> = match &endpoint.options.tls {
        None => Box::new(socket),
        Some(tls) => match tls.accept(socket).await {
            Ok(stream) => stream,
            Err(socket) => {
                close_gently(Box::new(socket)).await;
                return None;
            }
        },
    };
    let (keep_open, replaced) = oneshot::channel();
    let greeting = match check_greeting(endpoint, &mut stream, keep_open).await {
        Ok(greeting) => greeting,
        Err(reason) => {
            // Not a warning, because any host can trigger it. The side that dialed logs one.
            tracing::debug!(node = endpoint.options.node, reason, "refused a connection");
            Greeting { info: reason, ..Greeting::default() }.write(&mut stream).await.ok()?;
            close_gently(stream).await;
            return None;
        }
    };
    endpoint.greeting(greeting.node).write(&mut stream).await.ok()?;
    let connection = endpoint.establish(&greeting, stream).await.ok()?;
    match greeting.purpose {
        Purpose::Raft => Some(Accepted::Raft { connection, replaced }),
        Purpose::Application => Some(Accepted::Application(connection)),
    }
}

/// Reads the greeting, and admits its sender or returns the reason for refusing it.
async fn check_greeting(
    endpoint: &Endpoint,
    stream: &mut Box<dyn Stream>,
    keep_open: oneshot::Sender<()>,
) -> Result<Greeting, String> {
    let greeting = Greeting::read(stream).await.map_err(|error| error.to_string())?;
    if greeting.node == 0 {
        return Err("0 is not a valid node ID".into());
    }
    if !stream.may_be(greeting.node) {
        return Err("the certificate belongs to another node; node N needs one for node-N".into());
    }
    let raft_connection = (greeting.purpose == Purpose::Raft).then_some(keep_open);
    endpoint.admit(&greeting, raft_connection).await?;
    Ok(greeting)
}

/// Drains a refused connection. Closing it with unread data would reset it, and the other side
/// might never see the reason.
async fn close_gently(mut stream: Box<dyn Stream>) {
    let Ok(()) = stream.shutdown().await else { return };
    let _ = tokio::io::copy(&mut stream.take(MAX_DRAINED_BYTES), &mut tokio::io::sink()).await;
}

/// Passes each request to the local node or service, and sends the reply when it is ready.
async fn answer_requests(endpoint: &Endpoint, connection: Connection) -> io::Result<()> {
    let from = connection.peer;
    let (queue, replies) = mpsc::channel(MAX_UNANSWERED);
    let handle = |frame| {
        // A correct node never has more requests in flight than the queue holds.
        let slot = queue.clone().try_reserve_owned();
        let slot = slot.map_err(|_| invalid("the peer has too many unanswered requests"))?;
        match (frame, &endpoint.hooks) {
            (Frame::Request(number, request), _) => {
                let answer = Answerer::new(move |reply| {
                    slot.send(Frame::Reply(number, reply).to_bytes());
                });
                let local =
                    endpoint.local().ok_or_else(|| invalid("the local node has been dropped"))?;
                local.serve(from, request, answer);
            }
            (Frame::Call(number, request), Some(hooks)) => {
                // If the queue is full, dropping the call answers it.
                let call = IncomingCall { from, request, number, slot: Some(slot) };
                let _ = hooks.calls.try_send(call);
            }
            _ => return Err(invalid("the peer sent something other than a request")),
        }
        Ok(())
    };
    endpoint.exchange_frames(connection, replies, handle).await
}
