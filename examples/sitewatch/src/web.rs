//! The routes. All of them are public and read-only.

use std::sync::Arc;

use axum::extract::{Extension, Path, Query, State};
use axum::http::StatusCode;
use axum::response::Response;
use axum::routing::get;
use axum::{Json, Router};
use live_page::{Connection, Server};
use serde::Deserialize;

use crate::board::Board;
use crate::history::Check;
use crate::page;

#[derive(Clone, Debug)]
struct App {
    board: Arc<Board>,
    server: Server,
}

/// The query string, which may select one site by its position in the configuration.
#[derive(Debug, Deserialize)]
struct Selection {
    site: Option<usize>,
}

pub(crate) fn routes(board: Arc<Board>, server: Server) -> Router {
    Router::new()
        .route("/", get(page))
        .route("/events", get(events))
        .route("/history/{site}", get(history))
        .route("/metrics", get(metrics))
        .merge(live_page::files(include_str!("../page/style.css"), include_str!("../page/page.js")))
        .with_state(App { board, server })
}

async fn page(
    State(app): State<App>,
    Query(selection): Query<Selection>,
) -> Result<Response, StatusCode> {
    let config = &app.board.config;
    let histories = app.board.histories.read();
    let document = match selection.site {
        None => page::overview(config, &histories),
        Some(site) => page::one_site(config, &histories, site).ok_or(StatusCode::NOT_FOUND)?,
    };
    Ok(live_page::uncached(document))
}

/// Streams the page's parts as server-sent events: first all of them, and then those that change.
async fn events(State(app): State<App>, Extension(connection): Extension<Connection>) -> Response {
    let App { board, server } = app;
    server.follow(connection, move || board.live.subscribe())
}

async fn history(
    State(app): State<App>,
    Path(site): Path<usize>,
) -> Result<Json<Vec<Check>>, StatusCode> {
    let histories = app.board.histories.read();
    let history = histories.get(site).ok_or(StatusCode::NOT_FOUND)?;
    Ok(Json(history.checks().cloned().collect()))
}

async fn metrics(State(app): State<App>) -> Response {
    live_page::metrics(app.board.metrics.text())
}
