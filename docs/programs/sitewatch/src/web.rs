//! The page, and what keeps it up to date.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use axum::extract::{Extension, Path, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::{Router, routing::get};
use live_page::{Connection, Server, files};
use shutdown::Shutdown;

use crate::board::Board;

#[derive(Clone)]
struct App {
    board: Arc<Board>,
    server: Server,
    shutdown: Shutdown,
}

pub(crate) fn site(board: &Arc<Board>, server: &Server, shutdown: &Shutdown) -> Router {
    Router::new()
        .route("/", get(page))
        .route("/times/{number}", get(times))
        .route("/events", get(events))
        .route("/metrics", get(metrics))
        .route("/health", get(health))
        .merge(files(include_str!("../page/style.css"), include_str!("../page/page.js")))
        .with_state(App {
            board: Arc::clone(board),
            server: server.clone(),
            shutdown: shutdown.clone(),
        })
}

async fn page(State(app): State<App>) -> Response {
    live_page::uncached(app.board.page())
}

async fn times(State(app): State<App>, Path(number): Path<usize>) -> impl IntoResponse {
    let picture = app.board.times(number).ok_or(StatusCode::NOT_FOUND);
    picture.map(|it| ([(header::CONTENT_TYPE, "image/svg+xml")], it))
}

async fn events(State(app): State<App>, Extension(connection): Extension<Connection>) -> Response {
    let viewers = app.board.metrics.gauge("sitewatch_viewers", &[]);
    viewers.add(1.0);
    let viewer = Arc::new(scopeguard::guard(viewers, |viewers| viewers.add(-1.0)));
    app.server.follow(connection, move || {
        let _until_they_leave = &viewer;
        app.board.look()
    })
}

async fn metrics(State(app): State<App>) -> Response {
    live_page::metrics(app.board.metrics.text())
}

async fn health(State(app): State<App>) -> Response {
    let writes = app.board.stores.load(Relaxed);
    let problem = (!writes).then_some("the history cannot be written");
    live_page::health(problem.or(app.shutdown.is_stopping().then_some("it stops")))
}
