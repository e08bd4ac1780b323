//! The HTTP routes for clients, for the page and for workers. All of them need the token.
//!
//! A handler is cancelled when its client disconnects. The coordinator treats that like a crash.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Extension, FromRequest as _, Path, Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post, put};
use live_page::{Board, Connection, Server};
use semaphore::Semaphore;
use serde_json::json;
use shutdown::Shutdown;
use tokio::net::TcpListener;
use tokio::time::timeout;

use crate::coordinator::{Coordinator, Status, Task};
use crate::decode::Format;
use crate::page;
use crate::protocol::{POLL_TIMEOUT, TICKET_HEADER, TRANSFER_TIMEOUT};

const MAX_BODY_BYTES: usize = 32 << 20;
const MAX_NAME_CHARS: usize = 200;
/// An upload is held in memory until it is on the disk, so further ones wait.
const MAX_CONCURRENT_UPLOADS: usize = 16;
const PAGE_INTERVAL: Duration = Duration::from_millis(250);

pub(crate) struct App {
    coordinator: Arc<Coordinator>,
    max_backlog: u64,
    uploads: Semaphore,
    board: Board,
    server: Server,
    shutdown: Shutdown,
}

/// A response that says why a request has failed.
struct Rejection {
    status: StatusCode,
    message: String,
}

type Result<T = Response> = std::result::Result<T, Rejection>;

/// Serves requests until shutdown.
pub(crate) async fn serve(
    coordinator: Arc<Coordinator>,
    listener: TcpListener,
    token: String,
    max_backlog: u64,
    shutdown: Shutdown,
) {
    let app = Arc::new(App {
        coordinator,
        max_backlog,
        uploads: Semaphore::new(MAX_CONCURRENT_UPLOADS),
        board: Board::default(),
        server: Server::new(&shutdown),
        shutdown,
    });
    let router = Router::new()
        .route("/upload/{name}", put(upload))
        .route("/pictures/{id}", get(status))
        .route("/files/{name}", get(download))
        .route("/v2/jobs", post(assign))
        .route("/v2/heartbeat/{ticket}", post(heartbeat))
        .route("/v2/report/{ticket}", post(report))
        .route("/", get(show_page))
        .route("/events", get(events))
        .merge(live_page::files(include_str!("../page/style.css"), include_str!("../page/page.js")))
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .layer(from_fn_with_state(Arc::<str>::from(token), live_page::guard))
        .with_state(Arc::clone(&app));

    // The page is rendered once per interval, however many viewers it has.
    let render = || async {
        page::parts(&app.coordinator).await.into_iter().map(maud::Markup::into_string).collect()
    };
    let refresh = app.shutdown.run(app.board.refresh(PAGE_INTERVAL, &app.shutdown, render));
    tokio::join!(app.server.clone().serve(listener, router), refresh);
}

/// Responds with the picture's ID, once its original and its job are on the disk.
async fn upload(State(app): State<Arc<App>>, Path(name): Path<String>, request: Request) -> Result {
    // The body is not read before there is a permit, so TCP makes the client wait.
    let _permit = app.uploads.acquire().await;
    let original = read_body(request).await?;
    if let Err(error) = Format::of(&original) {
        return Err(reject(StatusCode::UNSUPPORTED_MEDIA_TYPE, &error.to_string()));
    }
    // Concurrent uploads can all pass this check, so the limit may be exceeded by their number.
    if app.coordinator.store.queue.stats().await?.length >= app.max_backlog {
        return Err(reject(StatusCode::TOO_MANY_REQUESTS, "the queue is full: try again later"));
    }

    let name = name.chars().take(MAX_NAME_CHARS).collect();
    let id = app.coordinator.add(name, original).await?;
    Ok((StatusCode::ACCEPTED, format!("{id}\n")).into_response())
}

async fn status(State(app): State<Arc<App>>, Path(id): Path<String>) -> Result {
    check_file_name(&id)?;
    let status = match app.coordinator.status(&id).await? {
        Status::Unknown => return Err(not_found()),
        Status::Unfinished => json!({ "state": "unfinished" }),
        Status::Finished(outcome) => json!(outcome),
    };
    Ok(([(header::CONTENT_TYPE, "application/json")], format!("{status}\n")).into_response())
}

async fn download(State(app): State<Arc<App>>, Path(name): Path<String>) -> Result {
    check_file_name(&name)?;
    let file = app.coordinator.store.output.read(&name).await?.ok_or_else(not_found)?;
    let headers = [
        (header::CONTENT_TYPE, "image/jpeg"),
        (header::CACHE_CONTROL, "private, max-age=86400, immutable"),
    ];
    Ok((headers, file).into_response())
}

async fn assign(State(app): State<Arc<App>>) -> Result {
    let assign = app.shutdown.run(app.coordinator.assign());
    let Ok(Some(task)) = timeout(POLL_TIMEOUT, assign).await else {
        return Ok(StatusCode::NO_CONTENT.into_response());
    };
    let Task { ticket, original } = task?;
    Ok(([(TICKET_HEADER, ticket)], original).into_response())
}

async fn heartbeat(State(app): State<Arc<App>>, Path(ticket): Path<String>) -> StatusCode {
    if app.coordinator.renew(&ticket).is_some() { StatusCode::OK } else { StatusCode::GONE }
}

async fn report(
    State(app): State<Arc<App>>,
    Path(ticket): Path<String>,
    request: Request,
) -> Result<StatusCode> {
    let Ok(report) = borsh::from_slice(&read_body(request).await?) else {
        return Err(reject(StatusCode::BAD_REQUEST, "the report is malformed"));
    };
    let had_lease = app.coordinator.finish(&ticket, report).await?;
    Ok(if had_lease { StatusCode::OK } else { StatusCode::GONE })
}

async fn show_page(State(app): State<Arc<App>>) -> Response {
    live_page::uncached(page::document(&app.coordinator).await)
}

async fn events(State(app): State<Arc<App>>, Extension(viewer): Extension<Connection>) -> Response {
    app.server.clone().follow(viewer, move || app.board.subscribe())
}

/// Reads a request's body. Without the timeout, a stalled upload would keep its permit forever.
async fn read_body(request: Request) -> Result<Bytes> {
    match timeout(TRANSFER_TIMEOUT, Bytes::from_request(request, &())).await {
        Ok(Ok(body)) => Ok(body),
        Ok(Err(rejection)) => Err(reject(rejection.status(), &rejection.body_text())),
        Err(_) => Err(reject(StatusCode::REQUEST_TIMEOUT, "the request took too long")),
    }
}

/// Rejects a name that could lead out of its folder.
fn check_file_name(name: &str) -> Result<()> {
    let stem = name.strip_suffix(".jpg").unwrap_or(name);
    let is_plain = stem.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
    if is_plain { Ok(()) } else { Err(not_found()) }
}

fn reject(status: StatusCode, message: &str) -> Rejection {
    Rejection { status, message: message.to_owned() }
}

fn not_found() -> Rejection {
    reject(StatusCode::NOT_FOUND, "there is no such picture")
}

/// Any other error is the server's, so it is logged and the client may try again.
impl<E: Into<anyhow::Error>> From<E> for Rejection {
    fn from(error: E) -> Self {
        let error = error.into();
        tracing::error!("{error:#}");
        reject(StatusCode::SERVICE_UNAVAILABLE, &format!("try again later: {error}"))
    }
}

impl IntoResponse for Rejection {
    fn into_response(self) -> Response {
        (self.status, self.message + "\n").into_response()
    }
}
