//! The door for messages, and the live page.

use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use axum::Router;
use axum::body::to_bytes;
use axum::extract::{Extension, Path, Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use live_page::{Connection, Server, files, guard};
use semaphore::Semaphore;
use tokio::time::timeout;

use crate::page::{self, Filter};
use crate::work::{Courier, Message, now};

/// For a message to arrive.
const PATIENCE: Duration = Duration::from_secs(10);
const LONGEST: usize = 256 << 10;
/// So many messages are in memory.
const AT_ONCE: usize = 200;
const PAINT: Duration = Duration::from_millis(300);

/// Why not, in words for people.
pub(crate) type Refused = (StatusCode, String);
type Answer = Result<Response, Refused>;

#[derive(Clone)]
struct App {
    courier: Arc<Courier>,
    server: Server,
    places: Semaphore,
}

pub(crate) fn site(courier: &Arc<Courier>, server: &Server, token: Option<String>) -> Router {
    let (courier, places) = (Arc::clone(courier), Semaphore::new(AT_ONCE));
    let app = App { courier, server: server.clone(), places };
    Router::new()
        .route("/", get(page))
        .route("/events", get(events))
        .route("/metrics", get(metrics))
        .route("/send/{topic}", post(send))
        .route("/again/{number}", post(again))
        .route("/failed/{hours}", post(failed))
        .layer(from_fn_with_state(token.map(Arc::<str>::from), guard))
        .merge(files(include_str!("../page/style.css"), include_str!("../page/page.js")))
        .route("/health", get(health))
        .with_state(app)
}

/// 202 once the message is on disk.
async fn send(State(app): State<App>, Path(topic): Path<String>, request: Request) -> Answer {
    let place = timeout(PATIENCE, app.places.acquire()).await;
    let _place = place.map_err(|_| later("too many messages come at once"))?;
    let (parts, body) = request.into_parts();
    let body = timeout(PATIENCE, to_bytes(body, LONGEST)).await;
    let body = body.map_err(|_| (StatusCode::REQUEST_TIMEOUT, "it did not end\n".to_owned()))?;
    let too_long =
        |_| (StatusCode::PAYLOAD_TOO_LARGE, format!("it has more than {LONGEST} bytes\n"));
    let body = String::from_utf8_lossy(&body.map_err(too_long)?).into_owned();
    let header = |name| live_page::header(&parts.headers, name);
    let (key, line) = (header("idempotency-key"), header("courier-line"));
    let id = app.courier.take_in(Message { topic, body, key, line }).await?;
    let json = [(header::CONTENT_TYPE, "application/json")];
    Ok((StatusCode::ACCEPTED, json, format!("{{\"id\": \"{id}\"}}\n")).into_response())
}

pub(crate) fn later(why: &str) -> Refused {
    (StatusCode::SERVICE_UNAVAILABLE, format!("{why}: try again, and with the same key\n"))
}

fn away(error: impl Display) -> Refused {
    eprintln!("the store cannot be read: {error:#}");
    later("the store is away")
}

async fn again(State(app): State<App>, Path(number): Path<i64>) -> Answer {
    let found = app.courier.store.find("number = CAST($1 AS BIGINT)", &[&number.to_string()]).await;
    for delivery in found.map_err(away)? {
        app.courier.again(delivery).await.map_err(away)?;
    }
    Ok((StatusCode::SEE_OTHER, [(header::LOCATION, "../")]).into_response())
}

/// All that have failed in so many hours, or ever.
async fn failed(State(app): State<App>, Path(hours): Path<u32>) -> Answer {
    let since = if hours == 0 { 0 } else { now() - i64::from(hours) * 3_600_000 };
    let which = "state <> 'waiting' AND state = 'failed' AND time >= CAST($1 AS BIGINT)
        AND time < CAST($2 AS BIGINT)"; // not what fails once more meanwhile
    let times = [&*since.to_string(), &*now().to_string()];
    app.courier.all_again(which, &times).await.map_err(away)?;
    Ok((StatusCode::SEE_OTHER, [(header::LOCATION, "../")]).into_response())
}

async fn page(State(app): State<App>, request: Request) -> Answer {
    let filter = Filter::parse(request.uri().query().unwrap_or_default());
    let parts = page::read(&app.courier, filter).await.map_err(away)?;
    Ok(live_page::uncached(page::whole(&parts, filter)))
}

async fn events(State(app): State<App>, Extension(connection): Extension<Connection>) -> Response {
    app.server.follow(connection, move || app.courier.board.subscribe())
}

async fn metrics(State(app): State<App>) -> Response {
    live_page::metrics(app.courier.metrics.text())
}

async fn health(State(app): State<App>) -> Response {
    let writes = app.courier.store.works.load(Relaxed);
    let problem = (!writes).then_some("the store cannot be written");
    live_page::health(problem.or(app.courier.shutdown.is_stopping().then_some("it stops")))
}

pub(crate) async fn paint(courier: Arc<Courier>) {
    let read = async || {
        let parts = page::read(&courier, Filter::default()).await;
        parts.map_or_else(|_| vec![page::no_store()], |it| [it.top, it.rows].concat())
    };
    courier.board.refresh(PAINT, &courier.shutdown, read).await;
}
