//! What clients may ask.

use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{DefaultBodyLimit, Path, Request, State};
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE, HOST, ORIGIN, RETRY_AFTER};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{delete, get, post};
use futures_util::stream;
use metrics::SECONDS;
use raft_cluster::NodeId;
use serde::Deserialize;
use serde_json::json;

use crate::app::{Answer, App, Refused, Shared};
use crate::backup::pack;
use crate::members;
use crate::server::ByNode;
use crate::store::{Command, Store, Value};

/// Each request has its answer by then; a change of the members, and the beginning of a backup, take longer.
const LIMIT: Duration = Duration::from_secs(6);
const LONG_LIMIT: Duration = Duration::from_secs(45);
const LONGEST_KEY: usize = 4096;
const LONGEST_VALUE: usize = 1 << 20;
/// Each node remembers very many.
const LONGEST_NAME: usize = 256;

pub(crate) fn router(app: &Arc<App>) -> Router {
    let known = "there is /kv/KEY, /status, /metrics and more: see --help\n";
    Router::new()
        .route("/kv/{*key}", get(read).put(set).delete(set).post(swap))
        .route("/status", get(status))
        .route("/metrics", get(metrics))
        .route("/backup", get(backup))
        .route("/members", post(members::add))
        .route("/members/{id}", delete(members::remove))
        .route("/transfer/{id}", post(transfer))
        .fallback((StatusCode::NOT_FOUND, known))
        .layer(DefaultBodyLimit::disable()) // the server has one
        .layer(from_fn_with_state(Arc::clone(app), guard))
        .with_state(Arc::clone(app))
}

/// Refuses pages of other sites, and has whoever leads do what is the leader's to do.
async fn guard(State(app): Shared, request: Request, next: Next) -> Response {
    let start = Instant::now();
    // A node has looked already, and names no host.
    let is_sent_on = request.extensions().get::<ByNode>().is_some();
    if let Some(why) = app.is_foreign(request.headers()).filter(|_| !is_sent_on) {
        return Refused(StatusCode::FORBIDDEN, why).into_response();
    }
    let (head, body) = request.into_parts();
    let body = to_bytes(body, usize::MAX).await.unwrap_or_default(); // the server has read it
    let request = Request::from_parts(head, body);
    let path = request.uri().path();
    let is_long = path.starts_with("/members") || path == "/backup";
    let limit = if is_long { LONG_LIMIT } else { LIMIT };
    let mut response = app.answer(&request, limit, next).await;
    if response.status() == StatusCode::SERVICE_UNAVAILABLE {
        response.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static("1"));
    }
    let took = app.metrics.histogram("kv_request_seconds", &[], &SECONDS);
    took.observe(start.elapsed().as_secs_f64());
    response
}

async fn read(State(app): Shared, Path(key): Path<String>, uri: Uri) -> Answer {
    let is_stale = uri.query() == Some("stale=1");
    let value = app.wait(&app.places.requests, move |app| {
        let get = move |store: &Store| store.get(&key);
        if !is_stale {
            return Ok(app.node.read(get)?);
        }
        // Before that it knows its log, but not how far it is committed.
        if app.node.status().is_none_or(|status| status.applied == 0) {
            return Err(Refused::later("this node was told nothing since it started; ask again"));
        }
        Ok(app.node.read_stale(get)?)
    });
    let none = || Refused(StatusCode::NOT_FOUND, "there is no such key".to_owned());
    Ok(value.await?.ok_or_else(none)?.into_response())
}

async fn set(
    State(app): Shared,
    Path(key): Path<String>,
    method: Method,
    headers: HeaderMap,
    body: Bytes,
) -> Answer {
    let value = (method == Method::PUT).then_some(body);
    app.write(&headers, key.into(), value, None).await
}

/// `null` stands for a key that is absent. Both must be there.
#[derive(Deserialize)]
struct Swap {
    #[serde(deserialize_with = "Option::deserialize")]
    expect: Option<String>,
    #[serde(deserialize_with = "Option::deserialize")]
    value: Option<String>,
}

async fn swap(
    State(app): Shared,
    Path(path): Path<String>,
    headers: HeaderMap,
    body: Bytes,
) -> Answer {
    let wrong = |why: &str| {
        let form = "POST {\"expect\": \"old\", \"value\": \"new\"} to /kv/KEY/cas";
        Refused(StatusCode::BAD_REQUEST, format!("{why}: {form}"))
    };
    let key = path.strip_suffix("/cas").ok_or_else(|| wrong("a key takes PUT"))?.to_owned();
    let Swap { expect, value } =
        serde_json::from_slice(&body).map_err(|error| wrong(&error.to_string()))?;
    let [expect, value] = [expect, value].map(|it| it.map(Bytes::from));
    app.write(&headers, key.into(), value, Some(expect)).await
}

async fn status(State(app): Shared) -> Answer {
    let status = app.node.status().ok_or_else(|| Refused::later("this node has stopped"))?;
    let others = app.wire.peers();
    let peers = status.members.nodes().into_iter().map(|id| {
        json!({
            "id": id,
            "voter": status.members.is_voter(id),
            "match": status.matched.get(&id),
            "raft": others.get(&id).map(|(address, _)| address),
            "http": if id == app.id { Some(app.http.clone()) } else { app.wire.info(id) },
        })
    });
    let text = json!({
        "id": app.id,
        "role": format!("{:?}", status.role).to_lowercase(),
        "term": status.term,
        "leader": status.leader,
        "commit": status.commit,
        "applied": status.applied,
        "last_index": status.last.index,
        "peers": peers.collect::<Vec<_>>(),
    });
    Ok(([(CONTENT_TYPE, "application/json")], format!("{text}\n")).into_response())
}

/// In the text form of Prometheus. It waits for nobody, so that a busy node tells too.
async fn metrics(State(app): Shared) -> Answer {
    let status = app.node.status().ok_or_else(|| Refused::later("this node has stopped"))?;
    let (nodes, strangers) = app.wire.incoming_connections();
    for (name, figure) in [
        ("raft_is_leader", u64::from(status.leader == Some(app.id))),
        ("raft_term", status.term),
        ("raft_commit_index", status.commit),
        ("raft_applied_index", status.applied),
        ("raft_uncommitted_entries", status.last.index - status.commit),
        ("raft_connections_in", (nodes + strangers) as u64),
        ("kv_requests_waiting", app.places.taken() as u64),
    ] {
        app.metrics.gauge(name, &[]).set(figure as f64);
    }
    Ok(([(CONTENT_TYPE, "text/plain; version=0.0.4")], app.metrics.text()).into_response())
}

/// As of now: every write that was answered before is in it.
async fn backup(State(app): Shared) -> Answer {
    let place = Arc::clone(&app.places.backups).try_acquire_owned();
    let place = place.map_err(|_| Refused::later("others take backups just now; try again"))?;
    let (size, pieces) =
        app.wait(&app.places.requests, |app| Ok(pack(&app.node.read(Store::all)?))).await?;
    let pieces = pieces.map(move |piece| {
        let _until_all_is_sent = &place;
        Ok::<_, Infallible>(piece)
    });
    let head =
        [(CONTENT_TYPE, "application/octet-stream".into()), (CONTENT_LENGTH, size.to_string())];
    Ok((head, Body::from_stream(stream::iter(pieces))).into_response())
}

async fn transfer(State(app): Shared, Path(id): Path<NodeId>) -> Answer<StatusCode> {
    app.node.transfer(id)?;
    Ok(StatusCode::NO_CONTENT)
}

impl App {
    async fn write(
        self: &Arc<Self>,
        headers: &HeaderMap,
        key: Bytes,
        value: Value,
        expect: Option<Value>,
    ) -> Answer {
        if key.len() > LONGEST_KEY {
            return Err(Refused(StatusCode::URI_TOO_LONG, "a key has at most 4,096 bytes".into()));
        }
        let is_long = |it: &Value| it.as_ref().is_some_and(|it| it.len() > LONGEST_VALUE);
        if is_long(&value) || expect.as_ref().is_some_and(is_long) {
            return Err(Refused(StatusCode::PAYLOAD_TOO_LARGE, "a value has at most 1 MiB".into()));
        }
        let name = headers.get("idempotency-key").map(|it| Bytes::copy_from_slice(it.as_bytes()));
        if name.as_ref().is_some_and(|name| name.len() > LONGEST_NAME) {
            let why = "an Idempotency-Key has at most 256 bytes";
            return Err(Refused(StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE, why.into()));
        }
        let command = Command::Write { name, key, value, expect };
        match self.wait(&self.places.requests, move |app| app.propose(&command)).await? {
            Some(true) => Ok(StatusCode::NO_CONTENT.into_response()),
            Some(false) => Err(Refused(StatusCode::CONFLICT, "its value is another".to_owned())),
            None => {
                let why = "this Idempotency-Key was given to another write: give each its own";
                Err(Refused(StatusCode::UNPROCESSABLE_ENTITY, why.to_owned()))
            }
        }
    }

    /// Why a page of another site may have sent this. A browser tells its origin, unless the site has taken a name that
    /// leads here: then it tells that name. An address is no such name.
    fn is_foreign(&self, headers: &HeaderMap) -> Option<String> {
        let text = |name| headers.get(name).map(|value| value.to_str().unwrap_or("?"));
        let host = text(HOST)?;
        let name = |host: &str| Some(host.parse::<Authority>().ok()?.host().to_lowercase());
        let is_own = name(host).is_some_and(|it| {
            let is_address = it.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
            is_address || it == "localhost" || Some(it) == name(&self.http)
        });
        let origin = text(ORIGIN).map(|origin| origin.split_once("://").map(|(_, site)| site));
        if !is_own {
            return Some(format!("if {host} is this node, start it with --advertise-http {host}"));
        }
        let is_foreign = origin.is_some_and(|site| site != Some(host));
        is_foreign.then(|| "a page of another site may not ask this node".to_owned())
    }
}
