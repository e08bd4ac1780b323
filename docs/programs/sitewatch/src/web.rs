//! The routes. Everything is public and read-only, except for heartbeats, which need a secret.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use axum::Router;
use axum::extract::{Extension, Path, Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use live_page::{Connection, Server};

use crate::chart::{self, Range};
use crate::heartbeat::{Heartbeats, Receipt};
use crate::monitor::Context;
use crate::page::{self, Selection};

#[derive(Debug)]
struct App {
    context: Arc<Context>,
    heartbeats: Heartbeats,
    server: Server,
}

pub(crate) fn routes(context: Arc<Context>, heartbeats: Heartbeats, server: Server) -> Router {
    Router::new()
        .route("/", get(page))
        .route("/charts/{site}/{range}", get(chart))
        .route("/events", get(events))
        .route("/heartbeat/{secret}", post(heartbeat))
        .route("/metrics", get(metrics))
        .route("/health", get(health))
        .merge(live_page::files(include_str!("../page/style.css"), include_str!("../page/page.js")))
        .with_state(Arc::new(App { context, heartbeats, server }))
}

async fn page(State(app): State<Arc<App>>, Query(selection): Query<Selection>) -> Response {
    live_page::uncached(page::document(&app.context.board, &selection))
}

async fn chart(
    State(app): State<Arc<App>>,
    Path((index, range)): Path<(usize, Range)>,
) -> Response {
    let board = &app.context.board;
    let Some(site) = board.sites.get(index) else { return StatusCode::NOT_FOUND.into_response() };
    let svg = chart::draw(site, &board.histories.read()[index], range);
    let headers = [(header::CONTENT_TYPE, "image/svg+xml"), (header::CACHE_CONTROL, "no-store")];
    (headers, svg).into_response()
}

async fn events(
    State(app): State<Arc<App>>,
    Extension(connection): Extension<Connection>,
) -> Response {
    let board = Arc::clone(&app.context.board);
    let viewers = board.metrics.gauge("sitewatch_viewers", &[]);
    viewers.add(1.0);
    let viewer = scopeguard::guard(viewers, |viewers| viewers.add(-1.0));
    app.server.follow(connection, move || {
        // The closure owns the guard, so the viewer is counted until the stream is dropped.
        let _viewer = &viewer;
        board.live.subscribe()
    })
}

async fn heartbeat(State(app): State<Arc<App>>, Path(secret): Path<String>) -> impl IntoResponse {
    match app.heartbeats.receive(&secret).await {
        Receipt::Stored => (StatusCode::OK, "OK\n"),
        Receipt::NotStored => {
            (StatusCode::SERVICE_UNAVAILABLE, "The heartbeat could not be stored.\n")
        }
        Receipt::UnknownSecret => (StatusCode::NOT_FOUND, "No site has this heartbeat secret.\n"),
    }
}

async fn metrics(State(app): State<Arc<App>>) -> Response {
    let Context { board, alerts, .. } = &*app.context;
    board.metrics.gauge("sitewatch_alerts_waiting", &[]).set(alerts.waiting() as f64);
    live_page::metrics(board.metrics.text())
}

async fn health(State(app): State<Arc<App>>) -> Response {
    let Context { board, alerts, shutdown, .. } = &*app.context;
    let problem = if !board.is_writable.load(Relaxed) {
        Some("the history cannot be written")
    } else if !alerts.can_be_saved() {
        Some("alerts cannot be saved")
    } else {
        shutdown.is_stopping().then_some("shutting down")
    };
    live_page::health(problem)
}
