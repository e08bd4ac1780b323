//! The HTTP routes for uploads, for the live page and for workers.

use std::io::Write as _;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{Extension, Path, Request, State};
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post, put};
use futures_util::StreamExt as _;
use live_page::{Board, Connection, Server};
use semaphore::Semaphore;
use shutdown::Shutdown;
use tokio::net::TcpListener;
use tokio::task::block_in_place;
use tokio::time::timeout;

use crate::coordinator::Coordinator;
use crate::disk::NewFile;
use crate::health::Health;
use crate::output::{CACHE_CONTROL, Download};
use crate::picture::{Format, Step};
use crate::protocol::{LEASE, TRANSFER_TIMEOUT};
use crate::{log, page, sleep, tag};

/// `nginx.conf` has the same limit.
const MAX_UPLOAD_BYTES: usize = 100 << 20;
const MAX_REPORT_BYTES: usize = 500 << 20;
const MAX_NAME_CHARS: usize = 200;
/// Further uploads wait.
const MAX_CONCURRENT_UPLOADS: usize = 16;
/// An upload that sends nothing for this long is cancelled, which frees its permit.
const UPLOAD_IDLE_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Clone)]
pub(crate) struct App {
    coordinator: Arc<Coordinator>,
    /// The address below which the website serves `files`.
    site_url: Arc<str>,
    board: Arc<Board>,
    health: Arc<Health>,
    uploads: Semaphore,
    server: Server,
    shutdown: Shutdown,
}

/// A response that says why a request has failed.
struct Rejection {
    status: StatusCode,
    message: String,
}

type Result<T = Response> = std::result::Result<T, Rejection>;

impl App {
    pub(crate) fn new(coordinator: &Arc<Coordinator>, site_url: &str, shutdown: &Shutdown) -> Self {
        Self {
            coordinator: Arc::clone(coordinator),
            site_url: site_url.into(),
            board: Arc::default(),
            health: Arc::default(),
            uploads: Semaphore::new(MAX_CONCURRENT_UPLOADS),
            server: Server::new(shutdown),
            shutdown: shutdown.clone(),
        }
    }

    /// Serves requests until shutdown.
    pub(crate) async fn serve(self, listener: TcpListener, token: String) {
        let private = Router::new()
            .route("/retry/{hash}", post(retry))
            .route("/remove/{hash}", post(remove))
            .route("/v1/results/{ticket}", post(accept_results))
            .route("/v1/failure/{ticket}", post(accept_failure))
            // This applies only to the routes above, which change pictures.
            .route_layer(from_fn(run_to_completion))
            .route("/", get(show_page))
            .route("/{name}", put(upload))
            .route("/events", get(events))
            .route("/v1/jobs/{queue}", post(assign))
            .route("/v1/originals/{hash}", get(download_original))
            .route("/v1/heartbeat/{ticket}", post(heartbeat))
            .layer(from_fn_with_state(Arc::<str>::from(token), live_page::guard));
        let assets =
            live_page::files(include_str!("../page/style.css"), include_str!("../page/page.js"));
        let router = private
            .merge(assets)
            .route("/files/{name}", get(download_file))
            .route("/health", get(health).layer(from_fn(run_to_completion)));
        self.server.clone().serve(listener, router.with_state(self)).await;
    }

    /// Sends the latest changes to all open pages, until shutdown.
    pub(crate) async fn update_page(self) {
        while !self.shutdown.is_stopping() {
            match page::changed_parts(&self.coordinator, &self.site_url).await {
                Ok(parts) => {
                    self.board.show(parts);
                    self.shutdown.run(self.coordinator.changed()).await;
                }
                Err(error) => log(format!("cannot update the page: {error:#}")),
            }
            // The changes of this interval are shown together.
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Runs a handler in its own task, so that it is not cancelled when the client disconnects.
async fn run_to_completion(request: Request, next: Next) -> Result {
    Ok(tokio::spawn(next.run(request)).await?)
}

/// Responds with the picture's tag, unless the client prefers not to wait for it.
async fn upload(
    State(app): State<App>,
    Path(name): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> Result {
    let name = name.chars().filter(|character| !character.is_control());
    let name: String = name.take(MAX_NAME_CHARS).collect();
    // If the client disconnects, only the waiting below is cancelled.
    let hash = tokio::spawn(receive_picture(app.clone(), name.clone(), body)).await??;

    let is_async = headers.get("prefer").is_some_and(|value| value == "respond-async");
    if is_async { Ok(accepted()) } else { wait_for_tag(&app, &hash, &name).await }
}

/// Responds with a picture's tag once it is converted. At shutdown, only confirms the upload.
async fn wait_for_tag(app: &App, hash: &str, name: &str) -> Result {
    while !app.shutdown.is_stopping() {
        let picture = app.coordinator.store.get(hash).await?.ok_or_else(not_found)?;
        match picture.step {
            Step::Done => {
                let tag = tag::render(&picture, name, &app.site_url);
                return Ok(format!("{tag}\n").into_response());
            }
            Step::Failed => return Err(reject(StatusCode::UNPROCESSABLE_ENTITY, &picture.error)),
            Step::Quick | Step::Avif | Step::Removing => sleep(POLL_INTERVAL).await,
        }
    }
    Ok(accepted())
}

fn accepted() -> Response {
    (StatusCode::ACCEPTED, "The picture is stored and will be converted.\n").into_response()
}

/// Streams an upload to the disk, and returns its hash.
async fn receive_picture(app: App, name: String, body: Body) -> Result<String> {
    let _permit = app.uploads.acquire().await;
    let mut original = NewFile::create(&app.coordinator.store.originals)?;
    let mut chunks = body.into_data_stream();
    loop {
        let chunk = match timeout(UPLOAD_IDLE_TIMEOUT, chunks.next()).await {
            Ok(Some(Ok(chunk))) => chunk,
            Ok(None) => break,
            Ok(Some(Err(_))) | Err(_) => return Err(incomplete()),
        };
        if original.length() + chunk.len() > MAX_UPLOAD_BYTES {
            return Err(reject(StatusCode::PAYLOAD_TOO_LARGE, "the limit is 100 MB"));
        }
        block_in_place(|| original.write_all(&chunk))?;
    }
    Ok(app.coordinator.add(original, &name).await?)
}

async fn retry(State(app): State<App>, Path(hash): Path<String>) -> Result<Redirect> {
    app.coordinator.retry(&hash).await?;
    Ok(Redirect::to("../"))
}

async fn remove(State(app): State<App>, Path(hash): Path<String>) -> Result<Redirect> {
    app.coordinator.remove(&hash).await?;
    Ok(Redirect::to("../"))
}

/// Shows the newest pictures, those `?before=NUMBER`, or the details of `?picture=HASH`.
async fn show_page(State(app): State<App>, uri: Uri) -> Result {
    let store = &app.coordinator.store;
    let query = uri.query().unwrap_or_default();
    let page = if let Some(hash) = query.strip_prefix("picture=") {
        let picture = store.get(hash).await?.ok_or_else(not_found)?;
        page::details(&picture, &app.site_url)
    } else {
        let before = query.strip_prefix("before=").and_then(|number| number.parse().ok());
        page::gallery(store, before, &app.site_url).await?
    };
    Ok(live_page::uncached(page))
}

async fn events(State(app): State<App>, Extension(connection): Extension<Connection>) -> Response {
    app.server.follow(connection, move || app.board.subscribe())
}

async fn health(State(app): State<App>) -> Response {
    if app.shutdown.is_stopping() {
        return live_page::health(Some("shutting down"));
    }
    live_page::health(app.health.problem(&app.coordinator).await)
}

async fn download_file(State(app): State<App>, Path(name): Path<String>) -> Result {
    let format = Format::of_file(&name).ok_or_else(not_found)?;
    let file = app.coordinator.output.get(&name).await?.ok_or_else(not_found)?;
    let headers = [
        (header::CONTENT_TYPE, format.content_type()),
        (header::CACHE_CONTROL, CACHE_CONTROL.to_owned()),
    ];
    Ok((headers, file).into_response())
}

/// Sends an original to a worker. This needs the token, as the file still has the camera's metadata.
async fn download_original(State(app): State<App>, Path(hash): Path<String>) -> Result<Download> {
    let store = &app.coordinator.store;
    let picture = store.get(&hash).await?.ok_or_else(not_found)?;
    Download::open(&store.originals.join(picture.hash)).await?.ok_or_else(not_found)
}

/// Gives a worker a job from the queue `urgent` or from `any`, waiting a while if there is none.
async fn assign(State(app): State<App>, Path(queue): Path<String>) -> Result {
    let assign = app.shutdown.run(app.coordinator.assign(queue == "urgent"));
    let Ok(Some(task)) = timeout(LEASE, assign).await else {
        return Ok(StatusCode::NO_CONTENT.into_response());
    };
    Ok(serde_json::to_string(&task?)?.into_response())
}

async fn heartbeat(State(app): State<App>, Path(ticket): Path<String>) -> Result<()> {
    require_lease(app.coordinator.renew(&ticket))
}

async fn accept_results(
    State(app): State<App>,
    Path(ticket): Path<String>,
    body: Body,
) -> Result<()> {
    let message = read_report(body).await?;
    require_lease(app.coordinator.accept_results(&ticket, message).await?)
}

async fn accept_failure(
    State(app): State<App>,
    Path(ticket): Path<String>,
    body: Body,
) -> Result<()> {
    let failure = serde_json::from_slice(&read_report(body).await?)?;
    require_lease(app.coordinator.accept_failure(&ticket, failure).await?)
}

async fn read_report(body: Body) -> Result<Bytes> {
    match timeout(TRANSFER_TIMEOUT, to_bytes(body, MAX_REPORT_BYTES)).await {
        Ok(Ok(report)) => Ok(report),
        _ => Err(incomplete()),
    }
}

fn require_lease(is_valid: bool) -> Result<()> {
    if is_valid { Ok(()) } else { Err(reject(StatusCode::GONE, "the lease has ended")) }
}

fn reject(status: StatusCode, message: &str) -> Rejection {
    Rejection { status, message: message.to_owned() }
}

fn not_found() -> Rejection {
    reject(StatusCode::NOT_FOUND, "there is no such picture")
}

fn incomplete() -> Rejection {
    reject(StatusCode::BAD_REQUEST, "the request is incomplete")
}

/// Any other error is the server's, so it is logged and the client may try again.
impl<E: Into<anyhow::Error>> From<E> for Rejection {
    fn from(error: E) -> Self {
        let error = error.into();
        log(format!("{error:#}"));
        reject(StatusCode::SERVICE_UNAVAILABLE, &format!("try again later: {error}"))
    }
}

impl IntoResponse for Rejection {
    fn into_response(self) -> Response {
        (self.status, self.message + "\n").into_response()
    }
}

impl IntoResponse for Download {
    fn into_response(self) -> Response {
        ([(header::CONTENT_LENGTH, self.length)], self.body).into_response()
    }
}
