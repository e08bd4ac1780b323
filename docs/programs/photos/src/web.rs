//! The door for pictures, the live page, and what workers ask for.

use std::{io::Write as _, path::Path as File, sync::Arc, time::Duration};

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Extension, Path, Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post, put};
use futures_util::StreamExt as _;
use live_page::{Connection, Server, files, guard};
use semaphore::Semaphore;
use tokio::task::{block_in_place, spawn};
use tokio::time::timeout;
use tokio_util::io::ReaderStream;

use crate::store::{LEASE, New, Step};
use crate::{desk::Desk, page};

/// A picture with more bytes is not taken.
const LARGEST_PICTURE: usize = 100 << 20;
/// So many pictures arrive at the same time. The others wait.
const AT_ONCE: usize = 16;
const PAINT: Duration = Duration::from_millis(200);

/// Why not, in words for people.
type Refused = (StatusCode, String);
type Answer = Result<Response, Refused>;

#[derive(Clone)]
struct App {
    desk: Arc<Desk>,
    server: Server,
    places: Semaphore,
}

pub(crate) fn site(desk: &Arc<Desk>, server: &Server, token: String) -> Router {
    let places = Semaphore::new(AT_ONCE);
    let app = App { desk: Arc::clone(desk), server: server.clone(), places };
    Router::new()
        .route("/{name}", put(add))
        .route("/again/{hash}", post(again))
        .route("/remove/{hash}", post(remove))
        .route("/jobs/{what}/{ticket}", post(back))
        .route_layer(from_fn(to_its_end))
        .route("/", get(page))
        .route("/events", get(events))
        .route("/originals/{hash}", get(original))
        .route("/jobs/{which}", post(give))
        .layer(from_fn_with_state(Arc::<str>::from(token), guard))
        .route("/files/{name}", get(result))
        .merge(files(include_str!("../page/style.css"), include_str!("../page/page.js")))
        .route("/health", get(health))
        .with_state(app)
}

fn away(error: impl Into<anyhow::Error>) -> Refused {
    let error = error.into();
    eprintln!("{error:#}");
    (StatusCode::SERVICE_UNAVAILABLE, format!("not now: {error}\n"))
}

fn refuse<T>(status: StatusCode, words: &str) -> Result<T, Refused> {
    Err((status, format!("{words}\n")))
}

/// What changes anything goes on, also if whoever asked for it has gone.
async fn to_its_end(request: Request, next: Next) -> Answer {
    spawn(next.run(request)).await.map_err(away)
}

/// Waits for the tag, unless somebody prefers not to.
async fn add(State(app): State<App>, Path(called): Path<String>, request: Request) -> Answer {
    let place = app.places.acquire().await;
    let waits =
        live_page::header(request.headers(), "prefer").is_none_or(|it| it != "respond-async");
    let (mut body, mut bytes) = (request.into_body().into_data_stream(), 0);
    let mut picture = New::begin(&app.desk.store.originals).map_err(away)?;
    while let Some(piece) = timeout(LEASE, body.next()).await.transpose() {
        let Ok(Ok(piece)) = piece else { return refuse(StatusCode::BAD_REQUEST, "it is cut off") };
        bytes += piece.len();
        if bytes > LARGEST_PICTURE {
            return refuse(StatusCode::PAYLOAD_TOO_LARGE, "it has more than 100 megabytes");
        }
        block_in_place(|| picture.write_all(&piece)).map_err(away)?;
    }
    let called: String = called.chars().filter(|it| !it.is_control()).take(200).collect();
    let hash = app.desk.take_in(picture, &called).await.map_err(away)?;
    drop(place);
    while waits && !app.desk.shutdown.is_stopping() {
        let it = app.desk.store.get(&hash).await.map_err(away)?;
        match it.step {
            Step::Done => return Ok((page::tag(&it, &app.desk.url) + "\n").into_response()),
            Step::Aside => return refuse(StatusCode::UNPROCESSABLE_ENTITY, &it.problem),
            _ => drop(timeout(PAINT, app.desk.shutdown.stopped()).await),
        }
    }
    Ok((StatusCode::ACCEPTED, "It is safe, and will be done.\n").into_response())
}

async fn again(State(app): State<App>, Path(hash): Path<String>) -> Answer {
    app.desk.again(&hash).await.map_err(away)?;
    Ok((StatusCode::SEE_OTHER, [(header::LOCATION, "../")]).into_response())
}

async fn remove(State(app): State<App>, Path(hash): Path<String>) -> Answer {
    app.desk.remove(&hash).await.map_err(away)?;
    Ok((StatusCode::SEE_OTHER, [(header::LOCATION, "../")]).into_response())
}

/// The newest pictures, older ones, or all about one.
async fn page(State(app): State<App>, request: Request) -> Answer {
    let (what, value) = request.uri().query().and_then(|it| it.split_once('=')).unwrap_or_default();
    let page = if what == "picture" {
        match app.desk.store.get(value).await {
            Ok(it) => page::picture(&app.desk, &it),
            Err(_) => return refuse(StatusCode::NOT_FOUND, "there is no such picture"),
        }
    } else {
        page::whole(&app.desk, value.parse().ok()).await.map_err(away)?
    };
    Ok(live_page::uncached(page))
}

async fn events(State(app): State<App>, Extension(connection): Extension<Connection>) -> Response {
    app.server.follow(connection, move || app.desk.board.subscribe())
}

async fn health(State(app): State<App>) -> Response {
    let away = app.desk.store.find("LIMIT 1", &[]).await.err().map(|_| "the store is away");
    live_page::health(away.or(app.desk.shutdown.is_stopping().then_some("it stops")))
}

/// Named by its content, it never changes.
async fn result(State(app): State<App>, Path(name): Path<String>) -> Answer {
    let kind = format!("image/{}", name.rsplit('.').next().unwrap_or_default());
    let age = "public, max-age=31536000, immutable".to_owned();
    let head = [(header::CONTENT_TYPE, kind), (header::CACHE_CONTROL, age)];
    Ok((head, send(&app.desk.store.files, &name).await?).into_response())
}

/// For workers: it has all that the camera wrote into it.
async fn original(State(app): State<App>, Path(hash): Path<String>) -> Answer {
    send(&app.desk.store.originals, &hash).await
}

async fn send(folder: &File, name: &str) -> Answer {
    let is_name = name.chars().all(|it| it.is_ascii_alphanumeric() || it == '.');
    let file = tokio::fs::File::open(folder.join(name)).await;
    let (true, false, Ok(file)) = (is_name, name.starts_with('.'), file) else {
        return refuse(StatusCode::NOT_FOUND, "there is no such file");
    };
    let length = file.metadata().await.map_err(away)?.len();
    let body = Body::from_stream(ReaderStream::with_capacity(file, 1 << 16));
    Ok(([(header::CONTENT_LENGTH, length)], body).into_response())
}

/// Waits a while for a picture.
async fn give(State(app): State<App>, Path(which): Path<String>) -> Answer {
    let given = app.desk.shutdown.run(app.desk.give(which == "urgent"));
    let Ok(Some(offer)) = timeout(LEASE, given).await else {
        return Ok(StatusCode::NO_CONTENT.into_response());
    };
    Ok(serde_json::to_string(&offer.map_err(away)?).map_err(away)?.into_response())
}

/// What workers say of a picture.
async fn back(State(app): State<App>, Path(path): Path<[String; 2]>, body: Body) -> Answer {
    let [what, ticket] = path;
    let taken = match &*what {
        "renew" => app.desk.renew(&ticket).await,
        "results" => app.desk.accept(&ticket, body).await,
        _ => match timeout(LEASE, to_bytes(body, 1 << 16)).await {
            Ok(Ok(death)) => app.desk.bury(&ticket, &death).await,
            _ => return refuse(StatusCode::BAD_REQUEST, "it is cut off"),
        },
    };
    if taken.map_err(away)? {
        return Ok(StatusCode::OK.into_response());
    }
    refuse(StatusCode::GONE, "too late: another has this picture now")
}

pub(crate) async fn paint(desk: Arc<Desk>) {
    let read = async || page::parts(&desk).await.map_err(away).unwrap_or_default();
    desk.board.refresh(PAINT, &desk.shutdown, read).await;
}
