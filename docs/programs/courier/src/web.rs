//! The HTTP interface: sending messages, the live page and its buttons, metrics and health.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Extension, Path, Request, State};
use axum::http::{StatusCode, Uri, header};
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use live_page::{Board, Connection, Server};
use metrics::Metrics;
use semaphore::Semaphore;
use tokio::net::TcpListener;
use tokio::time::timeout;

use crate::courier::{Courier, Part, log, now};
use crate::message::{Message, Rejection, random_key};
use crate::page::{self, Filter};
use crate::receiver::Health;
use crate::{deliveries, intake, worker};

/// Together these two limit the memory that requests can occupy.
const MAX_REQUEST_BYTES: usize = 256 << 10;
const CONCURRENT_REQUESTS: usize = 200;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const REFRESH_INTERVAL: Duration = Duration::from_millis(300);
const MILLISECONDS_PER_HOUR: i64 = 3_600_000;

#[derive(Clone)]
pub(crate) struct App {
    courier: Arc<Courier>,
    server: Server,
    board: Arc<Board>,
    requests: Semaphore,
    /// A command that sends a message, for the empty page.
    example: Arc<str>,
}

/// An error response.
struct Failure {
    status: StatusCode,
    text: String,
}

impl App {
    pub(crate) fn new(courier: &Arc<Courier>, example: String) -> Self {
        Self {
            courier: Arc::clone(courier),
            server: Server::new(&courier.shutdown),
            board: Arc::default(),
            requests: Semaphore::new(CONCURRENT_REQUESTS),
            example: example.into(),
        }
    }

    pub(crate) async fn serve(self, listener: TcpListener, token: String) {
        let files =
            live_page::files(include_str!("../page/style.css"), include_str!("../page/page.js"));
        let router = Router::new()
            .route("/", get(show_page))
            .route("/events", get(events))
            .route("/metrics", get(show_metrics))
            .route("/send/{topic}", post(send))
            .route("/resend/{number}", post(resend))
            .route("/resend-failed/{hours}", post(resend_failed))
            .layer(from_fn_with_state(Arc::<str>::from(token), live_page::guard))
            .merge(files)
            .route("/health", get(health))
            .with_state(self.clone());
        self.server.serve(listener, router).await;
    }

    /// Renders the page once for all viewers, until shutdown.
    pub(crate) async fn update_page(self) {
        let render =
            async || match page::render(&self.courier, Filter::default(), &self.example).await {
                Ok(parts) => [parts.top, parts.rows].concat(),
                Err(_) => vec![page::store_unavailable()],
            };
        let shutdown = &self.courier.shutdown;
        shutdown.run(self.board.refresh(REFRESH_INTERVAL, shutdown, render)).await;
    }
}

/// Responds with 202 once the message is on disk.
async fn send(
    State(app): State<App>,
    Path(topic): Path<String>,
    request: Request,
) -> Result<Response, Failure> {
    let Ok(_permit) = timeout(REQUEST_TIMEOUT, app.requests.acquire()).await else {
        return Err(Failure::new(StatusCode::SERVICE_UNAVAILABLE, "too many requests at once"));
    };
    let (head, body) = request.into_parts();
    let body = read_body(body).await?;

    let header = |name| live_page::header(&head.headers, name);
    let message = Message {
        topic,
        idempotency_key: header("idempotency-key").unwrap_or_else(random_key),
        // `courier-line` is the header's former name. Ignoring it would silently give up the order.
        ordering_key: header("ordering-key").or_else(|| header("courier-line")),
        body,
    };
    let id = intake::accept(&app.courier, message).await?;
    let json = [(header::CONTENT_TYPE, "application/json")];
    Ok((StatusCode::ACCEPTED, json, format!("{{\"id\": \"{id}\"}}\n")).into_response())
}

/// Reads a request's body as text, within the limits on time and size.
async fn read_body(body: Body) -> Result<String, Failure> {
    let Ok(body) = timeout(REQUEST_TIMEOUT, to_bytes(body, MAX_REQUEST_BYTES)).await else {
        return Err(Failure::new(StatusCode::REQUEST_TIMEOUT, "the body did not arrive in time"));
    };
    let Ok(body) = body else {
        let text = format!("the body has more than {MAX_REQUEST_BYTES} bytes");
        return Err(Failure::new(StatusCode::PAYLOAD_TOO_LARGE, text));
    };
    let Ok(body) = String::from_utf8(body.into()) else {
        return Err(Failure::new(StatusCode::BAD_REQUEST, "the body is not UTF-8"));
    };
    Ok(body)
}

/// Attempts one delivery now.
async fn resend(State(app): State<App>, Path(number): Path<i64>) -> Result<Redirect, Failure> {
    let store = &app.courier.store;
    let Some(mut delivery) = deliveries::get(store, number).await? else {
        return Err(Failure::new(StatusCode::NOT_FOUND, "this message has been deleted"));
    };
    // An ordered message cannot overtake the one that it waits for, so that one is sent instead.
    if delivery.attempts == 0
        && let Some(first) = deliveries::first_in_order(store, &delivery).await?
    {
        delivery = first;
    }
    worker::resend(&app.courier, &delivery).await?;
    Ok(Redirect::to("../"))
}

/// Resends the deliveries that failed in the last `hours`, or at any time if that is zero.
async fn resend_failed(
    State(app): State<App>,
    Path(hours): Path<u32>,
) -> Result<Redirect, Failure> {
    let since = if hours == 0 { 0 } else { now() - i64::from(hours) * MILLISECONDS_PER_HOUR };
    let failed = deliveries::State::Failed.condition();
    let condition = format!("{failed} AND time >= CAST($1 AS BIGINT)");
    worker::resend_all(&app.courier, &condition, &since.to_string()).await?;
    Ok(Redirect::to("../"))
}

async fn show_page(State(app): State<App>, uri: Uri) -> Result<Response, Failure> {
    let filter = Filter::parse(uri.query().unwrap_or_default());
    let parts = page::render(&app.courier, filter, &app.example).await?;
    Ok(live_page::uncached(page::document(&parts, filter)))
}

async fn events(State(app): State<App>, Extension(connection): Extension<Connection>) -> Response {
    let board = app.board;
    app.server.follow(connection, move || board.subscribe())
}

async fn show_metrics(State(app): State<App>) -> Result<Response, Failure> {
    let mut backlog = deliveries::backlog(&app.courier.store).await?;
    // The gauges are new for every request, so that a removed receiver's series disappear.
    let gauges = Metrics::default();
    gauges.gauge("courier_outbox_messages", &[]).set(backlog.outbox as f64);
    gauges.gauge("courier_problem", &[]).set(app.courier.problem().is_some().into());
    for (name, receiver) in &app.courier.receivers {
        let is_up = receiver.health() == Health::Up;
        gauges.gauge("courier_receiver_up", &[("receiver", name)]).set(is_up.into());
        backlog.by_receiver.entry(name.clone()).or_default();
    }
    for (name, counts) in &backlog.by_receiver {
        let labels = [("receiver", name.as_str())];
        gauges.gauge("courier_waiting_messages", &labels).set(counts.waiting as f64);
        gauges.gauge("courier_failed_messages", &labels).set(counts.failed as f64);
    }
    Ok(live_page::metrics(app.courier.metrics.text() + &gauges.text()))
}

/// Reports whether messages can be accepted. A broker that is down does not count, as HTTP still works.
async fn health(State(app): State<App>) -> Response {
    let problem = match app.courier.problem() {
        Some((part @ (Part::Store | Part::Outbox), _)) => Some(part.headline()),
        _ => app.courier.shutdown.is_stopping().then_some("shutting down"),
    };
    live_page::health(problem)
}

impl Failure {
    fn new(status: StatusCode, text: impl Into<String>) -> Self {
        Self { status, text: text.into() }
    }
}

impl From<Rejection> for Failure {
    fn from(rejection: Rejection) -> Self {
        let status = match rejection {
            Rejection::InvalidName | Rejection::NotJson(_) => StatusCode::BAD_REQUEST,
            Rejection::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            Rejection::NoReceiver => StatusCode::NOT_FOUND,
            Rejection::KeyConflict => StatusCode::CONFLICT,
            Rejection::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self::new(status, rejection.to_string())
    }
}

impl From<anyhow::Error> for Failure {
    fn from(error: anyhow::Error) -> Self {
        log(&format!("a request failed: {}", error.root_cause()));
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "the store is unavailable")
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        (self.status, self.text + "\n").into_response()
    }
}
