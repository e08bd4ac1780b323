//! What our programs share: above all the web server, for a page that changes before its readers' eyes, and that strangers
//! cannot fill.
//!
//! When there is no place, whoever has taken longest to ask, or to read the answer, makes room.

#[cfg(feature = "browser")]
pub mod browser;
mod guard;
mod page;
#[expect(clippy::missing_errors_doc, reason = "they are for whoever started the program")]
mod program;

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::http::{Request, header};
use axum::response::{IntoResponse, Response};
use broadcast_hub::{Hub, Subscriber};
use futures_util::{StreamExt, stream};
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use parking_lot::Mutex;
use semaphore::Semaphore;
use shutdown::Shutdown;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, timeout};
use tower::ServiceExt as _;

pub use guard::{guard, text};
pub use page::{files, fresh, health, numbers, time, whole};
pub use program::{GRACE, TASKS, headers, listen, program, read_config, supervisor};

/// So long a request may take to arrive, and an answer to end once the program stops.
const PATIENCE: Duration = Duration::from_secs(10);
const LAST_WORDS: Duration = Duration::from_secs(2);
/// Files that the program needs for other things.
const OTHER_FILES: usize = 300;

/// Clones share the places.
#[derive(Clone, Debug)]
pub struct Server {
    shutdown: Shutdown,
    connections: usize,
    /// For those who follow the page: half of all connections. Whoever finds none asks again later.
    places: Semaphore,
}

/// An extension of each request. True of one that follows the page, which may take as long as its reader likes.
#[derive(Clone, Debug, Default)]
pub struct Follows(Arc<AtomicBool>);

impl Server {
    pub fn new(shutdown: &Shutdown) -> Self {
        // So many as this process may have files, without those that it needs itself.
        let files = rlimit::increase_nofile_limit(1 << 16).unwrap_or_default() as usize;
        let connections = files.saturating_sub(OTHER_FILES).max(100);
        let places = Semaphore::new(connections / 2);
        Self { shutdown: shutdown.clone(), connections, places }
    }

    /// Answers until the program stops.
    pub async fn serve(self, listener: TcpListener, app: Router) {
        let shutdown = self.shutdown.clone();
        let answer = |stream, follows| answer(stream, app.clone(), follows, shutdown.clone());
        accept(listener, &self.shutdown, self.connections, answer).await;
    }

    /// All there is, as `look` returns it, then each change. Whoever was away, or is too slow, gets all of it again.
    pub fn follow<Look>(&self, Follows(follows): Follows, look: Look) -> Response
    where
        Look: Fn() -> (Bytes, Subscriber<Bytes>) + Clone + Send + 'static,
    {
        let place = self.places.try_acquire();
        let (changes, last) = match place {
            Some(_) => (usize::MAX, "event: stopped\ndata:\n\n"),
            None => (1, "event: full\ndata:\n\n"), // who reads this asks again later
        };
        follows.store(place.is_some(), Relaxed);
        let gone = scopeguard::guard(place, move |_| follows.store(false, Relaxed));
        let events = stream::unfold((None::<Subscriber<Bytes>>, gone), move |(changes, gone)| {
            let look = look.clone();
            async move {
                if let Some(mut changes) = changes {
                    let Ok(next) = timeout(Duration::from_secs(20), changes.recv()).await else {
                        return Some((Bytes::from_static(b":\n\n"), (Some(changes), gone)));
                    };
                    if let (0, change) = next? {
                        return Some((change, (Some(changes), gone)));
                    }
                }
                let (all, changes) = look();
                Some((all, (Some(changes), gone)))
            }
        });
        let last = stream::once(async move { Bytes::from_static(last.as_bytes()) });
        let events = events.take(changes).take_until(self.shutdown.stopped()).chain(last);
        let events = events.map(Ok::<_, Infallible>);
        // nginx would gather 4 kB before it sends them.
        let buffering = ("x-accel-buffering", "no");
        let kind = (header::CONTENT_TYPE, "text/event-stream");
        let body = Body::from_stream(events);
        ([buffering], [kind, (header::CACHE_CONTROL, "no-store")], body).into_response()
    }
}

/// Does this with each connection until the program stops. Of more than `most`, the oldest makes room that does not follow
/// the page.
pub async fn accept<Work: Future<Output = ()> + Send + 'static>(
    listener: TcpListener,
    shutdown: &Shutdown,
    most: usize,
    work: impl Fn(TcpStream, Follows) -> Work,
) {
    let (mut connections, mut open) = (JoinSet::new(), VecDeque::new());
    while let Some(accepted) = shutdown.run(listener.accept()).await {
        let stream = match accepted {
            Ok((stream, _)) => stream,
            Err(error) if error.kind() == ErrorKind::ConnectionAborted => continue,
            Err(_) => {
                let _ = timeout(Duration::from_millis(100), shutdown.stopped()).await;
                continue; // there may be a file again
            }
        };
        while connections.try_join_next().is_some() {}
        if open.len() > 2 * connections.len() + 100 {
            open.retain(|(_, task): &(Follows, AbortHandle)| !task.is_finished());
        }
        if connections.len() >= most {
            let slow = |(follows, task): &(Follows, AbortHandle)| {
                !follows.0.load(Relaxed) && !task.is_finished()
            };
            if let Some((_, task)) = open.iter().position(slow).and_then(|at| open.remove(at)) {
                task.abort();
            }
        }
        let follows = Follows::default();
        open.push_back((follows.clone(), connections.spawn(work(stream, follows))));
    }
    while connections.join_next().await.is_some() {}
}

async fn answer(stream: TcpStream, app: Router, follows: Follows, shutdown: Shutdown) {
    let service = service_fn(move |mut request: Request<_>| {
        request.extensions_mut().insert(follows.clone());
        app.clone().oneshot(request)
    });
    let mut server = Builder::new();
    server.timer(TokioTimer::new()).header_read_timeout(PATIENCE);
    let mut connection = std::pin::pin!(server.serve_connection(TokioIo::new(stream), service));
    if shutdown.run(connection.as_mut()).await.is_none() {
        connection.as_mut().graceful_shutdown();
        let _ = timeout(LAST_WORDS, connection).await;
    }
}

/// As an `EventSource` reads it: a line for each of the text's.
pub fn event(html: &str) -> Bytes {
    format!("data: {}\n\n", html.replace('\r', "").replace('\n', "\ndata: ")).into()
}

/// What all see who look: parts of a page, each of which has an id.
#[derive(Debug)]
pub struct Board {
    parts: Mutex<Vec<String>>,
    changes: Hub<Bytes>,
}

impl Default for Board {
    fn default() -> Self {
        Self { parts: Mutex::default(), changes: Hub::new(100) }
    }
}

impl Board {
    /// Sends everybody those parts that are new.
    pub fn show(&self, new: Vec<String>) {
        let mut parts = self.parts.lock();
        let changed: String =
            new.iter().filter(|it| !parts.contains(it)).map(String::as_str).collect();
        *parts = new;
        if !changed.is_empty() {
            self.changes.publish(event(&changed));
        }
    }

    /// Shows what `read` returns so often, unless that takes longer than a tenth of the time.
    pub async fn keep<Read: Future<Output = Vec<String>>>(
        &self,
        every: Duration,
        shutdown: &Shutdown,
        read: impl Fn() -> Read,
    ) {
        while !shutdown.is_stopping() {
            let start = Instant::now();
            self.show(read().await);
            let _ = timeout(every.max(9 * start.elapsed()), shutdown.stopped()).await;
        }
    }

    /// All parts, and what comes after them.
    pub fn look(&self) -> (Bytes, Subscriber<Bytes>) {
        let parts = self.parts.lock(); // nothing changes in between
        (event(&parts.concat()), self.changes.subscribe())
    }
}
