//! The HTTP server. Viewers with the same query share one live search, however many they are.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::Bytes;
use axum::extract::{self, Extension, State};
use axum::http::StatusCode;
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use broadcast_hub::Hub;
use chrono::DateTime;
use live_page::{Connection, Server};
use parking_lot::Mutex;
use semaphore::Semaphore;
use serde::Deserialize;
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::task::{block_in_place, spawn_blocking};
use tokio::time::timeout;

use crate::entry::Line;
use crate::intake::{Intake, Logs};
use crate::query::Query;
use crate::search::{Cursor, Found, Search, Window};
use crate::{bulk, page};

const PAGE_LINES: usize = 100;
const TEXT_LINES: usize = 10_000;
const CONCURRENT_SEARCHES: usize = 4;
const UPDATE_INTERVAL: Duration = Duration::from_millis(200);
/// Applies while lines arrive faster than a viewer could read them.
const FLOOD_UPDATE_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a round of updates is at least this many times as long as the round took.
const PAUSE_PER_UPDATE_TIME: u32 = 9;
/// The number of updates that a viewer may fall behind before it misses one.
const MAX_BACKLOG: usize = 30;

#[derive(Clone)]
pub(crate) struct App {
    logs: Arc<Logs>,
    server: Server,
    searches: Semaphore,
    /// The live searches, by the text of their query.
    feeds: Arc<Mutex<HashMap<String, Arc<Feed>>>>,
}

/// The updates for everyone who is watching one query.
struct Feed {
    query: String,
    sent: Mutex<Sent>,
    updates: Hub<Bytes>,
}

/// What the viewers of a feed have already received.
struct Sent {
    last_number: u64,
    status: String,
}

/// The parameters in a URL.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Parameters {
    q: String,
    /// A cursor: show the lines before it.
    before: Option<String>,
    /// A cursor: show the lines on both sides of it.
    around: Option<String>,
    /// A line number: show only what arrived after it.
    after: u64,
}

impl Parameters {
    fn search(&self, limit: usize) -> anyhow::Result<Search> {
        let window = match self.before.as_ref().or(self.around.as_ref()) {
            Some(cursor) => Window::Before(cursor.parse()?),
            None => Window::Newest,
        };
        Ok(Search { query: Query::parse(&self.q)?, window, after_number: self.after, limit })
    }
}

impl App {
    pub(crate) fn new(logs: &Arc<Logs>) -> Self {
        Self {
            logs: Arc::clone(logs),
            server: Server::new(&logs.shutdown),
            searches: Semaphore::new(CONCURRENT_SEARCHES),
            feeds: Arc::default(),
        }
    }

    pub(crate) async fn serve(self, listener: TcpListener, token: String, intake: Intake) {
        let server = self.server.clone();
        let assets =
            live_page::files(include_str!("../page/style.css"), include_str!("../page/page.js"));
        let router = Router::new()
            .route("/", get(page))
            .route("/text", get(text))
            .route("/events", get(events))
            .route("/metrics", get(metrics))
            .merge(bulk::router(intake))
            .layer(from_fn_with_state(Arc::<str>::from(token), live_page::guard))
            .merge(assets)
            .route("/health", get(health))
            .with_state(self);
        server.serve(listener, router).await;
    }

    /// Sends new lines to all viewers, using at most a tenth of a core.
    pub(crate) async fn update_feeds(self) {
        while !self.logs.shutdown.is_stopping() {
            let start = Instant::now();
            // Each viewer holds a reference to its feed, so this drops the feeds without viewers.
            self.feeds.lock().retain(|_, feed| Arc::strong_count(feed) > 1);
            let feeds: Vec<Arc<Feed>> = self.feeds.lock().values().cloned().collect();
            let mut interval = UPDATE_INTERVAL;
            for feed in feeds {
                let is_flooded = block_in_place(|| self.update(&feed));
                if is_flooded {
                    interval = FLOOD_UPDATE_INTERVAL;
                }
            }
            let pause = interval.max(PAUSE_PER_UPDATE_TIME * start.elapsed());
            let _ = timeout(pause, self.logs.shutdown.stopped()).await;
        }
    }

    /// Sends the new lines and the status to a feed's viewers.
    ///
    /// Returns whether more lines arrived than one update holds.
    fn update(&self, feed: &Feed) -> bool {
        let mut sent = feed.sent.lock();
        let found = self.arrived_after(&feed.query, sent.last_number);
        let status = page::status(&self.logs, found.last_number);
        if status != sent.status || !found.lines.is_empty() {
            let results = page::results(&feed.query, &found);
            feed.updates.publish(live_page::event(&format!("{status}{results}")));
        }
        *sent = Sent { last_number: found.last_number, status };
        found.has_more
    }

    /// Finds the newest matches among the lines that arrived after the line `after_number`.
    ///
    /// The query is parsed each time, because `since=15m` is relative to the current time.
    fn arrived_after(&self, query: &str, after_number: u64) -> Found {
        let Ok(query) = Query::parse(query) else { return Found::default() };
        let search = Search { query, window: Window::Newest, after_number, limit: PAGE_LINES };
        search.run(&self.logs.store, || false)
    }

    /// Runs a search on a blocking thread.
    ///
    /// A thread cannot be cancelled. But if the client disconnects, this future is dropped, and
    /// the thread sees the channel close. It holds the permit until it has really stopped.
    async fn search(&self, search: Search) -> Found {
        let permit = self.searches.acquire().await;
        let logs = Arc::clone(&self.logs);
        let (sender, receiver) = oneshot::channel();
        spawn_blocking(move || {
            let found = search.run(&logs.store, || sender.is_closed());
            let _ = sender.send(found);
            drop(permit);
        });
        receiver.await.expect("the search panicked")
    }

    /// Runs a search for the lines before `cursor`, and adds as many lines from there on.
    async fn search_around(&self, before: Search, cursor: Cursor) -> Found {
        let after = Search { window: Window::From(cursor), query: before.query.clone(), ..before };
        let mut found = self.search(before).await;
        let later = self.search(after).await;
        found.lines.extend(later.lines);
        found.warnings.extend(later.warnings);
        found
    }
}

async fn page(
    State(app): State<App>,
    extract::Query(parameters): extract::Query<Parameters>,
) -> Response {
    let is_around = parameters.around.is_some();
    let search = match parameters.search(if is_around { PAGE_LINES / 2 } else { PAGE_LINES }) {
        Ok(search) => search,
        Err(error) => {
            let status = page::status(&app.logs, 0);
            let html = page::whole(&parameters.q, &status, &page::error(&error), false);
            return (StatusCode::BAD_REQUEST, live_page::uncached(html)).into_response();
        }
    };
    let is_live = matches!(search.window, Window::Newest);
    let found = match search.window {
        Window::Before(cursor) if is_around => app.search_around(search, cursor).await,
        _ => app.search(search).await,
    };
    let status = page::status(&app.logs, found.last_number);
    let results = page::results(&parameters.q, &found);
    live_page::uncached(page::whole(&parameters.q, &status, &results, is_live))
}

/// Responds with the matching lines as plain text, for `curl`.
///
/// If the result is incomplete, it ends with lines that start with `#` and say why.
async fn text(
    State(app): State<App>,
    extract::Query(parameters): extract::Query<Parameters>,
) -> Response {
    let found = match parameters.search(TEXT_LINES) {
        Ok(search) => app.search(search).await,
        Err(error) => return (StatusCode::BAD_REQUEST, format!("{error}\n")).into_response(),
    };
    let mut body = String::new();
    for Line { number, entry } in found.lines.values() {
        let time = DateTime::from_timestamp_millis(entry.time).unwrap_or_default();
        let time = time.format("%FT%T%.3fZ");
        body +=
            &format!("{number} {time} {} {} {}\n", entry.level.name(), entry.source, entry.text);
    }
    for warning in &found.warnings {
        body += &format!("# {warning}\n");
    }
    if let Some(cursor) = found.older() {
        body += &format!("# Older lines match too. To get them, add &before={cursor}\n");
    }
    let is_complete = found.warnings.is_empty() && !found.has_more;
    ([("logs-complete", is_complete.to_string())], body).into_response()
}

/// Server-sent events: what arrived after the viewer's last line, and then each update.
async fn events(
    State(app): State<App>,
    Extension(connection): Extension<Connection>,
    extract::Query(parameters): extract::Query<Parameters>,
) -> Response {
    let Parameters { q: query, after, .. } = parameters;
    if let Err(error) = Query::parse(&query) {
        return (StatusCode::BAD_REQUEST, format!("{error}\n")).into_response();
    }
    let sent = Sent { last_number: app.logs.store.contents().last_number, status: String::new() };
    let new = Feed { query: query.clone(), sent: Mutex::new(sent), updates: Hub::new(MAX_BACKLOG) };
    let feed = Arc::clone(app.feeds.lock().entry(query).or_insert(Arc::new(new)));
    let server = app.server.clone();
    server.follow(connection, move || {
        // Subscribing before searching may deliver a line twice, but cannot miss one.
        let updates = feed.updates.subscribe();
        let found = block_in_place(|| app.arrived_after(&feed.query, after));
        let status = page::status(&app.logs, found.last_number);
        let results = page::results(&feed.query, &found);
        (live_page::event(&format!("{status}{results}")), updates)
    })
}

async fn metrics(State(app): State<App>) -> Response {
    live_page::metrics(app.logs.metrics.text())
}

async fn health(State(app): State<App>) -> Response {
    let has_problem = app.logs.problem.lock().is_some();
    live_page::health(has_problem.then_some("nothing can be stored"))
}
