//! The HTTP interface: submitting messages, and the live page with its button.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Extension, Path, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use live_page::{Board, Connection, Server};
use serde::de::IgnoredAny;
use shutdown::Shutdown;
use tokio::net::TcpListener;
use tokio::time::timeout;

use crate::message::Message;
use crate::page;
use crate::receiver::Receiver;

const MAX_BODY_BYTES: usize = 256 << 10;
const MAX_KEY_BYTES: usize = 200;
/// How long a request may wait for a permit, and then how long its body may take to arrive.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const REFRESH_INTERVAL: Duration = Duration::from_millis(300);

#[derive(Clone)]
pub(crate) struct App {
    receivers: Arc<[Arc<Receiver>]>,
    shutdown: Shutdown,
    server: Server,
    board: Arc<Board>,
}

/// An error response.
struct Failure {
    status: StatusCode,
    text: String,
}

impl App {
    pub(crate) fn new(receivers: &[Arc<Receiver>], shutdown: &Shutdown) -> Self {
        Self {
            receivers: receivers.into(),
            shutdown: shutdown.clone(),
            server: Server::new(shutdown),
            board: Arc::default(),
        }
    }

    /// Handles requests until shutdown.
    pub(crate) async fn serve(self, listener: TcpListener, token: String) {
        let files =
            live_page::files(include_str!("../page/style.css"), include_str!("../page/page.js"));
        let router = Router::new()
            .route("/", get(show_page))
            .route("/events", get(events))
            .route("/send/{receiver}", post(send))
            .route("/resend/{receiver}", post(resend))
            .layer(from_fn_with_state(Arc::<str>::from(token), live_page::guard))
            .merge(files)
            .with_state(self.clone());
        self.server.serve(listener, router).await;
    }

    /// Renders the page once for all viewers, until shutdown.
    pub(crate) async fn update_page(self) {
        let render = async || page::parts(&self.receivers);
        self.board.refresh(REFRESH_INTERVAL, &self.shutdown, render).await;
    }

    fn receiver(&self, name: &str) -> Result<Arc<Receiver>, Failure> {
        match self.receivers.iter().find(|receiver| receiver.name == name) {
            Some(receiver) => Ok(Arc::clone(receiver)),
            None => Err(Failure::new(StatusCode::NOT_FOUND, "there is no such receiver")),
        }
    }
}

/// Responds with 202 once the message is on disk.
async fn send(
    State(app): State<App>,
    Path(name): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Failure> {
    let receiver = app.receiver(&name)?;
    let idempotency_key = read_key(&headers, "idempotency-key")?;
    let ordering_key = read_key(&headers, "ordering-key")?;

    // The body is only read with a permit, which bounds the memory that requests can occupy.
    let Ok(permit) = timeout(REQUEST_TIMEOUT, receiver.incoming.acquire()).await else {
        return Err(Failure::new(StatusCode::SERVICE_UNAVAILABLE, "too many requests at once"));
    };
    let body = read_json(body).await?;
    let message = Message::new(idempotency_key.as_deref(), ordering_key.as_deref(), body);
    if receiver.is_full() {
        return Err(Failure::new(StatusCode::TOO_MANY_REQUESTS, "this receiver's queue is full"));
    }

    let response = format!("{{\"id\": \"{}\"}}\n", message.id);
    // This handler is cancelled if the client hangs up, but the queue would keep the body in
    // memory. A task is not cancelled, so it holds the permit for as long as the push takes.
    let push = tokio::spawn(async move {
        let _permit = permit;
        receiver.push(message, ordering_key).await
    });
    if let Err(error) = push.await.map_err(|_| Failure::queue_unavailable())? {
        tracing::error!(receiver = name, "cannot store a message: {error}");
        return Err(Failure::queue_unavailable());
    }
    let json = [(header::CONTENT_TYPE, "application/json")];
    Ok((StatusCode::ACCEPTED, json, response).into_response())
}

fn read_key(headers: &HeaderMap, name: &str) -> Result<Option<String>, Failure> {
    let Some(value) = headers.get(name) else { return Ok(None) };
    match str::from_utf8(value.as_bytes()) {
        Ok(key) if (1..=MAX_KEY_BYTES).contains(&key.len()) => Ok(Some(key.to_owned())),
        _ => {
            let text = format!("{name} must be 1 to {MAX_KEY_BYTES} bytes of UTF-8");
            Err(Failure::new(StatusCode::BAD_REQUEST, text))
        }
    }
}

/// Reads a request's body within the limits on time and size, and checks that it is JSON.
async fn read_json(body: Body) -> Result<String, Failure> {
    let Ok(body) = timeout(REQUEST_TIMEOUT, to_bytes(body, MAX_BODY_BYTES)).await else {
        return Err(Failure::new(StatusCode::REQUEST_TIMEOUT, "the body did not arrive in time"));
    };
    let Ok(body) = body else {
        let text = format!("the body is incomplete, or has more than {MAX_BODY_BYTES} bytes");
        return Err(Failure::new(StatusCode::PAYLOAD_TOO_LARGE, text));
    };
    let Ok(body) = String::from_utf8(body.into()) else {
        return Err(Failure::new(StatusCode::BAD_REQUEST, "the body is not UTF-8"));
    };
    if let Err(error) = serde_json::from_str::<IgnoredAny>(&body) {
        let text = format!("the body is not JSON: {error}");
        return Err(Failure::new(StatusCode::BAD_REQUEST, text));
    }
    Ok(body)
}

/// Moves a receiver's dead letters back into its queue.
async fn resend(State(app): State<App>, Path(name): Path<String>) -> Result<Redirect, Failure> {
    if let Err(error) = app.receiver(&name)?.queue.replay_dead_letters().await {
        tracing::error!(receiver = name, "cannot resend the failed messages: {error}");
        return Err(Failure::queue_unavailable());
    }
    Ok(Redirect::to("../"))
}

async fn show_page(State(app): State<App>) -> Response {
    live_page::uncached(page::document(&page::parts(&app.receivers)))
}

async fn events(State(app): State<App>, Extension(connection): Extension<Connection>) -> Response {
    let board = app.board;
    app.server.follow(connection, move || board.subscribe())
}

impl Failure {
    fn new(status: StatusCode, text: impl Into<String>) -> Self {
        Self { status, text: text.into() }
    }

    fn queue_unavailable() -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "the queue is unavailable")
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        (self.status, self.text + "\n").into_response()
    }
}
