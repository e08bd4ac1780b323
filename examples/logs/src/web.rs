//! The HTTP server: the live page, the lines as text, and `_bulk`.
//!
//! Viewers with the same filter share one view. A single task searches for each view in turn and
//! broadcasts what has changed, so more viewers cause no more searches.

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::Body;
use axum::extract::{Extension, Query, State};
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use futures_util::{StreamExt as _, stream};
use live_page::{Board, Connection, Server};
use parking_lot::Mutex;
use semaphore::Semaphore;
use serde::Deserialize;
use shutdown::Shutdown;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::block_in_place;
use tokio::time::timeout;

use crate::intake::Intake;
use crate::store::Lines;
use crate::{bulk, page};

/// Further requests for the page wait, which leaves CPU time for storing lines.
const CONCURRENT_SEARCHES: usize = 2;
/// Further requests for the text wait, because each response can be as large as the store.
const CONCURRENT_DOWNLOADS: usize = 2;
/// A download is cut off if its client does not take the next piece in time.
const PIECE_TIMEOUT: Duration = Duration::from_secs(10);
const PIECE_BYTES: usize = 64 << 10;
const REFRESH_INTERVAL: Duration = Duration::from_millis(250);
/// The pause after refreshing the views is at least this many times as long as that took.
const PAUSE_PER_REFRESH_TIME: u32 = 9;

#[derive(Clone)]
pub(crate) struct App {
    lines: Lines,
    /// The number of UDP packets that were dropped since the program started.
    pub(crate) lost_packets: Arc<AtomicU64>,
    server: Server,
    searches: Semaphore,
    downloads: Semaphore,
    /// The views by their filter. The viewers own them, so a view ends with its last viewer.
    views: Arc<Mutex<HashMap<String, Weak<Board>>>>,
}

#[derive(Deserialize)]
struct Parameters {
    #[serde(default, rename = "q")]
    filter: String,
}

impl App {
    pub(crate) fn new(lines: Lines, server: Server) -> Self {
        Self {
            lines,
            lost_packets: Arc::default(),
            server,
            searches: Semaphore::new(CONCURRENT_SEARCHES),
            downloads: Semaphore::new(CONCURRENT_DOWNLOADS),
            views: Arc::default(),
        }
    }

    /// Serves requests until shutdown.
    pub(crate) async fn serve(self, listener: TcpListener, token: String, intake: Intake) {
        let server = self.server.clone();
        let assets =
            live_page::files(include_str!("../page/style.css"), include_str!("../page/page.js"));
        let router = Router::new()
            .route("/", get(page))
            .route("/text", get(text))
            .route("/events", get(events))
            .merge(bulk::router(intake))
            .layer(from_fn_with_state(Arc::<str>::from(token), live_page::guard))
            .merge(assets)
            .with_state(self);
        server.serve(listener, router).await;
    }

    /// Keeps all views up to date until shutdown, using at most a tenth of a core.
    pub(crate) async fn refresh_views(self, shutdown: Shutdown) {
        while !shutdown.is_stopping() {
            let start = Instant::now();
            self.views.lock().retain(|_, view| view.strong_count() > 0);
            // The map is copied so that it is not locked during the searches.
            let views = self.views.lock().clone();
            for (filter, view) in views {
                if let Some(board) = view.upgrade() {
                    board.show(block_in_place(|| self.render(&filter)));
                }
            }
            let pause = REFRESH_INTERVAL.max(PAUSE_PER_REFRESH_TIME * start.elapsed());
            let _ = timeout(pause, shutdown.stopped()).await;
        }
    }

    fn render(&self, filter: &str) -> Vec<String> {
        page::parts(&self.lines.snapshot(), filter, self.lost_packets.load(Relaxed))
    }

    /// Returns the view for a filter, and creates it for its first viewer.
    fn view(&self, filter: String) -> Arc<Board> {
        let mut views = self.views.lock();
        let view = views.entry(filter).or_default();
        let board = view.upgrade().unwrap_or_default();
        *view = Arc::downgrade(&board);
        board
    }
}

async fn page(State(app): State<App>, Query(Parameters { filter }): Query<Parameters>) -> Response {
    let _permit = app.searches.acquire().await;
    let parts = block_in_place(|| app.render(&filter));
    live_page::uncached(page::whole(&filter, &parts))
}

/// Responds with every stored line that matches, oldest first, each preceded by its source.
async fn text(State(app): State<App>, Query(Parameters { filter }): Query<Parameters>) -> Response {
    let permit = app.downloads.acquire().await;
    let body = block_in_place(|| {
        let snapshot = app.lines.snapshot();
        let mut body = String::new();
        if snapshot.has_deleted_lines() {
            body += "# Older lines were deleted to make space.\n";
        }
        for line in snapshot.matching(&filter) {
            body += &format!("{} {}\n", line.source, line.text);
        }
        body
    });
    // The length lets a client notice that it was cut off.
    let headers = [
        ("content-type", "text/plain; charset=utf-8".to_owned()),
        ("content-length", body.len().to_string()),
    ];

    // A task owns the text and the permit, because a stalled connection never polls its body, and
    // so a timeout in there would not fire.
    let (sender, mut receiver) = mpsc::channel(1);
    tokio::spawn(async move {
        let _permit = permit;
        for piece in body.as_bytes().chunks(PIECE_BYTES) {
            let Ok(()) = sender.send_timeout(piece.to_vec(), PIECE_TIMEOUT).await else { break };
        }
    });
    let pieces = stream::poll_fn(move |context| receiver.poll_recv(context));
    (headers, Body::from_stream(pieces.map(Ok::<_, Infallible>))).into_response()
}

/// Responds with server-sent events: the current view, and then each change.
async fn events(
    State(app): State<App>,
    Extension(connection): Extension<Connection>,
    Query(Parameters { filter }): Query<Parameters>,
) -> Response {
    let board = app.view(filter);
    app.server.follow(connection, move || board.subscribe())
}
