//! A web server that idle or slow clients cannot fill up.
//!
//! The number of connections is limited by the number of files that the process may open. At the
//! limit, the oldest connection that is not an event stream is closed to admit a new one. Event
//! streams may use half of the connections; further viewers get the current state and poll.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io::{self, ErrorKind};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use anyhow::ensure;
use axum::Router;
use axum::body::{Body, Bytes};
use axum::http::Request;
use axum::response::{IntoResponse, Response};
use broadcast_hub::{Received, Subscriber};
use futures_util::{StreamExt, stream};
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use semaphore::{Permit, Semaphore};
use shutdown::Shutdown;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;
use tower::ServiceExt as _;

const HEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// Limits a request's headers, and thus the memory that a client without the token can occupy.
const MAX_BUFFER_BYTES: usize = 32 << 10;
/// How long a response may still take after shutdown has begun.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
/// How often an idle event stream gets a keep-alive event, so that proxies do not close it.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(20);
/// On Linux, a client that is cut off or reads nothing for this long is disconnected.
const MAX_SILENCE: Duration = Duration::from_secs(30);
/// File descriptors that are left for the rest of the program.
const RESERVED_FILES: usize = 300;
/// The limit on open files that the server asks the operating system for.
const WANTED_FILES: u64 = 1 << 16;
/// This many connections are allowed even if the limit on open files is very low.
const MIN_CONNECTIONS: usize = 100;
/// The queue of connections is pruned only if it has more entries of closed ones than this.
const MIN_STALE_ENTRIES: usize = 100;
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Tells the page's script that no event stream is available, so it has to poll.
const FULL_EVENT: &[u8] = b"event: full\ndata:\n\n";
/// An empty comment, which browsers ignore.
const KEEP_ALIVE_EVENT: &[u8] = b":\n\n";

/// A web server. Clones share its limit on event streams.
#[derive(Clone, Debug)]
pub struct Server {
    shutdown: Shutdown,
    max_connections: usize,
    streams: Semaphore,
}

/// The connection that a request arrived on. Handlers get it as an extension of the request.
#[derive(Clone, Debug, Default)]
pub struct Connection {
    is_streaming: Arc<AtomicBool>,
}

impl Server {
    /// Creates a server, and raises the process's limit on open files as far as is allowed.
    pub fn new(shutdown: &Shutdown) -> Self {
        let max_connections = raise_file_limit().saturating_sub(RESERVED_FILES);
        Self::with_max_connections(shutdown, max_connections.max(MIN_CONNECTIONS))
    }

    /// Like [`Server::new`], but leaves `reserved` file descriptors for the rest of the program.
    ///
    /// # Errors
    ///
    /// Fails if too few would remain for the server.
    pub fn with_reserved_files(shutdown: &Shutdown, reserved: usize) -> anyhow::Result<Self> {
        let files = raise_file_limit();
        let needed = reserved + MIN_CONNECTIONS;
        ensure!(needed <= files, "{needed} open files are needed, but only {files} are allowed");
        Ok(Self::with_max_connections(shutdown, files - reserved))
    }

    fn with_max_connections(shutdown: &Shutdown, max_connections: usize) -> Self {
        let streams = Semaphore::new(max_connections / 2);
        Self { shutdown: shutdown.clone(), max_connections, streams }
    }

    /// Serves `app` until shutdown, with a task for each connection.
    pub async fn serve(self, listener: TcpListener, app: Router) {
        let mut tasks = JoinSet::new();
        let mut oldest_first = VecDeque::<OpenConnection>::new();
        while let Some(stream) = next_stream(&listener, &self.shutdown).await {
            forget_closed(&mut tasks, &mut oldest_first);
            if tasks.len() >= self.max_connections {
                close_oldest(&mut oldest_first);
            }

            let connection = Connection::default();
            let shutdown = self.shutdown.clone();
            let task =
                tasks.spawn(serve_connection(stream, connection.clone(), app.clone(), shutdown));
            oldest_first.push_back(OpenConnection { connection, task });
        }
        while tasks.join_next().await.is_some() {}
    }

    /// Responds with server-sent events: first the whole page, then each change.
    ///
    /// `subscribe` returns the whole page and its later changes. It is called again whenever the
    /// viewer was too slow and missed a change.
    pub fn follow<Subscribe>(&self, connection: Connection, subscribe: Subscribe) -> Response
    where
        Subscribe: Fn() -> (Bytes, Subscriber<Bytes>) + Send + 'static,
    {
        let Ok(permit) = self.streams.try_acquire() else {
            let (page, _) = subscribe();
            return event_stream([&page[..], FULL_EVENT].concat().into());
        };
        connection.is_streaming.store(true, Relaxed);
        let viewer = Viewer { subscribe, changes: None, connection, _permit: permit };
        let updates = stream::unfold(viewer, |mut viewer| async move {
            let event = viewer.next_event().await?;
            Some((event, viewer))
        });

        let events = updates.take_until(self.shutdown.stopped());
        event_stream(Body::from_stream(events.map(Ok::<_, Infallible>)))
    }
}

/// Returns the new limit on open files.
fn raise_file_limit() -> usize {
    rlimit::increase_nofile_limit(WANTED_FILES).unwrap_or_default() as usize
}

/// Waits for the next connection, and retries after an error. Returns `None` at shutdown.
async fn next_stream(listener: &TcpListener, shutdown: &Shutdown) -> Option<TcpStream> {
    loop {
        match shutdown.run(listener.accept()).await? {
            Ok((stream, _)) => return Some(stream),
            Err(error) if error.kind() == ErrorKind::ConnectionAborted => {}
            Err(_) => {
                // The process is probably out of file descriptors, so wait for one to be closed.
                let _ = timeout(ACCEPT_RETRY_DELAY, shutdown.stopped()).await;
            }
        }
    }
}

struct OpenConnection {
    connection: Connection,
    task: AbortHandle,
}

/// Reaps the finished tasks, so that `tasks.len()` is the number of open connections.
fn forget_closed(tasks: &mut JoinSet<()>, oldest_first: &mut VecDeque<OpenConnection>) {
    while tasks.try_join_next().is_some() {}

    // Pruning scans the whole queue, so it waits until most of the entries are stale.
    let stale_entries = oldest_first.len().saturating_sub(tasks.len());
    if stale_entries > tasks.len() + MIN_STALE_ENTRIES {
        oldest_first.retain(|open| !open.task.is_finished());
    }
}

/// Closes the oldest connection that is not an event stream, if there is one.
fn close_oldest(oldest_first: &mut VecDeque<OpenConnection>) {
    let can_be_closed = |open: &OpenConnection| {
        !open.connection.is_streaming.load(Relaxed) && !open.task.is_finished()
    };
    if let Some(index) = oldest_first.iter().position(can_be_closed) {
        oldest_first[index].task.abort();
        oldest_first.remove(index);
    }
}

async fn serve_connection(
    stream: TcpStream,
    connection: Connection,
    app: Router,
    shutdown: Shutdown,
) {
    // This fails only if the connection is already broken.
    let _ = watch_for_silence(&stream);
    let service = service_fn(move |mut request: Request<_>| {
        request.extensions_mut().insert(connection.clone());
        app.clone().oneshot(request)
    });
    let mut builder = Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(HEADER_TIMEOUT);
    builder.max_buf_size(MAX_BUFFER_BYTES);
    let mut http = pin!(builder.serve_connection(TokioIo::new(stream), service));
    let result = shutdown.run(http.as_mut()).await;
    if result.is_none() {
        http.as_mut().graceful_shutdown();
        let _ = timeout(DRAIN_TIMEOUT, http).await;
    }
}

/// Makes the connection fail if the client's machine vanishes. Otherwise an event stream would keep
/// its permit for a quarter of an hour.
fn watch_for_silence(connection: &TcpStream) -> io::Result<()> {
    let socket = SockRef::from(connection);
    #[cfg(target_os = "linux")]
    socket.set_tcp_user_timeout(Some(MAX_SILENCE))?;
    // An idle connection gets several probes, so that losing one does not end it.
    let keepalive = TcpKeepalive::new().with_time(MAX_SILENCE / 2).with_interval(MAX_SILENCE / 10);
    socket.set_tcp_keepalive(&keepalive)
}

fn event_stream(body: Body) -> Response {
    let headers = [
        ("content-type", "text/event-stream"),
        ("cache-control", "no-store"),
        // Without this, nginx holds the events back until it has 4 kB of them.
        ("x-accel-buffering", "no"),
    ];
    (headers, body).into_response()
}

/// The state of one event stream.
struct Viewer<Subscribe> {
    subscribe: Subscribe,
    /// `None` until the whole page has been sent for the first time.
    changes: Option<Subscriber<Bytes>>,
    connection: Connection,
    _permit: Permit,
}

impl<Subscribe: Fn() -> (Bytes, Subscriber<Bytes>)> Viewer<Subscribe> {
    /// Returns the next change, or the whole page at the start and after a missed change.
    async fn next_event(&mut self) -> Option<Bytes> {
        if let Some(changes) = &mut self.changes {
            let Ok(received) = timeout(KEEP_ALIVE_INTERVAL, changes.recv()).await else {
                return Some(Bytes::from_static(KEEP_ALIVE_EVENT));
            };
            let Received { missed, message: change } = received?;
            if missed == 0 {
                return Some(change);
            }
        }
        let (page, changes) = (self.subscribe)();
        self.changes = Some(changes);
        Some(page)
    }
}

impl<Subscribe> Drop for Viewer<Subscribe> {
    fn drop(&mut self) {
        self.connection.is_streaming.store(false, Relaxed);
    }
}
