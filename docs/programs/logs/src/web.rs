//! The live page. Those who look for the same share one search, however many they are.

use std::time::{Duration, Instant};
use std::{collections::HashMap, sync::Arc};

use axum::extract::{Extension, Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::{Router, body::Bytes, middleware::from_fn_with_state, routing::get};
use broadcast_hub::Hub;
use chrono::DateTime;
use live_page::{Follows, Server, event, files, fresh, guard, numbers};
use parking_lot::Mutex;
use semaphore::Semaphore;
use tokio::{net::TcpListener, task::block_in_place, time::timeout};

use crate::entry::{LEVELS, Line};
use crate::page::{self, MOST};
use crate::{intake::Logs, query::View, store::Found};

const PAINT: Duration = Duration::from_millis(200);

type Answer<T = Response> = Result<T, (StatusCode, String)>;

#[derive(Clone)]
pub(crate) struct App {
    logs: Arc<Logs>,
    server: Server,
    searches: Semaphore,
    feeds: Arc<Mutex<HashMap<View, Arc<Feed>>>>,
}

/// What those see who look for the same.
struct Feed {
    /// After the last line that all have, and what was said of all.
    next: Mutex<(View, String)>,
    changes: Hub<Bytes>,
}

impl App {
    pub(crate) fn new(logs: &Arc<Logs>) -> Self {
        let (server, searches) = (Server::new(&logs.shutdown), Semaphore::new(4));
        Self { logs: Arc::clone(logs), server, searches, feeds: Arc::default() }
    }

    pub(crate) async fn serve(self, listener: TcpListener, token: String) {
        let server = self.server.clone();
        let site = Router::new()
            .route("/", get(page))
            .route("/text", get(text))
            .route("/events", get(events))
            .route("/metrics", get(metrics))
            .layer(from_fn_with_state(Some(token.into()), guard))
            .merge(files(include_str!("../page/style.css"), include_str!("../page/page.js")))
            .route("/health", get(health))
            .with_state(self);
        server.serve(listener, site).await;
    }

    async fn search(&self, view: &View, most: usize) -> Answer<Found> {
        let _place = self.searches.acquire().await;
        let found = block_in_place(|| self.logs.store.search(view, most));
        found.map_err(|it| (StatusCode::SERVICE_UNAVAILABLE, format!("{it}\n")))
    }

    /// What came since. The view goes on behind it.
    fn rows(&self, view: &mut View) -> String {
        let last = self.logs.store.next() - 1;
        // If it cannot be read, it is looked for again.
        let Ok(found) = self.logs.store.search(view, MOST) else { return String::new() };
        view.after = found.lines.last().map_or(last, |it| last.max(it.number));
        view.rows(&found)
    }

    /// Shows what is new to all who look. True if more came than fits.
    fn paint(&self, feed: &Feed) -> bool {
        let ((next, said), status) = (&mut *feed.next.lock(), page::status(&self.logs));
        let rows = self.rows(next);
        if status != *said || !rows.is_empty() {
            feed.changes.publish(event(&format!("{status}{rows}")));
            *said = status;
        }
        rows.starts_with("<a")
    }
}

async fn page(State(app): State<App>, Query(view): Query<View>) -> Answer {
    let found = app.search(&view, MOST).await?;
    Ok(fresh(page::whole(&view, &page::status(&app.logs), &view.rows(&found))))
}

/// For `curl`: number, time, level, source and text.
async fn text(State(app): State<App>, Query(view): Query<View>) -> Answer {
    let line = |Line { number, time, level, source, text }: &Line<String>| {
        let time = DateTime::from_timestamp_millis(*time).unwrap_or_default();
        format!("{number} {} {} {source} {text}\n", time.format("%FT%T%.3fZ"), LEVELS[*level])
    };
    let found = app.search(&view, 10_000).await?;
    Ok(found.lines.iter().map(line).collect::<String>().into_response())
}

/// All after the last line that somebody has seen, and then what comes.
async fn events(
    State(app): State<App>,
    Extension(follows): Extension<Follows>,
    Query(view): Query<View>,
) -> Response {
    let same = |after| View { after, ..view.clone() };
    let next = Mutex::new((same(app.logs.store.next() - 1), String::new()));
    let new = Arc::new(Feed { next, changes: Hub::new(30) });
    let feed = Arc::clone(app.feeds.lock().entry(same(0)).or_insert(new));
    let own = app.clone();
    app.server.follow(follows, move || {
        let changes = feed.changes.subscribe(); // and what came before that is in the store
        let rows = block_in_place(|| own.rows(&mut view.clone()));
        (event(&(page::status(&own.logs) + &rows)), changes)
    })
}

async fn metrics(State(app): State<App>) -> Response {
    numbers(app.logs.metrics.text())
}

async fn health(State(app): State<App>) -> Response {
    let problem = app.logs.problem.lock();
    live_page::health(problem.as_ref().map(|_| "nothing can be stored"))
}

/// So often the page changes, unless that takes longer than a tenth of the time, or nobody could read it.
pub(crate) async fn paint(app: App) {
    while !app.logs.shutdown.is_stopping() {
        let start = Instant::now();
        app.feeds.lock().retain(|_, it| Arc::strong_count(it) > 1);
        let feeds: Vec<_> = app.feeds.lock().values().cloned().collect();
        let floods = block_in_place(|| feeds.iter().filter(|it| app.paint(it)).count());
        let pause = if floods > 0 { 5 * PAINT } else { PAINT };
        let _ = timeout(pause.max(9 * start.elapsed()), app.logs.shutdown.stopped()).await;
    }
}
