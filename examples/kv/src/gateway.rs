//! Serves etcd's API as JSON over HTTP, for clients such as Patroni and curl.
//!
//! Each route parses a JSON request and calls the same code as the corresponding gRPC method. The
//! monitoring endpoints `/version`, `/health` and `/metrics` are also defined here.

use std::convert::Infallible;
use std::iter;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{MethodRouter, get, post};
use futures_util::future::BoxFuture;
use futures_util::{Stream, StreamExt as _, stream};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Deserializer, json};
use tonic::{Code, Request, Status};

use crate::admin::ETCD_VERSION;
use crate::admission::requires_leader;
use crate::api::{Api, Replies, Reply};
use crate::proto::etcd::auth_server::Auth as _;
use crate::proto::etcd::cluster_server::Cluster as _;
use crate::proto::etcd::kv_server::Kv as _;
use crate::proto::etcd::lease_server::Lease as _;
use crate::proto::etcd::maintenance_server::Maintenance as _;
use crate::watch::MAX_WATCHES;
use crate::{backup, watch};

/// Returns the routes of the JSON API.
pub(crate) fn calls(api: Api) -> Router {
    Router::new()
        .route("/v3/kv/range", unary(|api, request| api.range(request)))
        .route("/v3/kv/put", unary(|api, request| api.put(request)))
        .route("/v3/kv/deleterange", unary(|api, request| api.delete_range(request)))
        .route("/v3/kv/txn", unary(|api, request| api.txn(request)))
        .route("/v3/kv/compaction", unary(|api, request| api.compact(request)))
        .route("/v3/watch", post(watch))
        .route("/v3/lease/grant", unary(|api, request| api.lease_grant(request)))
        .route("/v3/lease/keepalive", post(keep_alive))
        .route("/v3/lease/revoke", unary(|api, request| api.lease_revoke(request)))
        .route("/v3/lease/timetolive", unary(|api, request| api.lease_time_to_live(request)))
        .route("/v3/lease/leases", unary(|api, request| api.lease_leases(request)))
        .route("/v3/kv/lease/revoke", unary(|api, request| api.lease_revoke(request)))
        .route("/v3/kv/lease/timetolive", unary(|api, request| api.lease_time_to_live(request)))
        .route("/v3/kv/lease/leases", unary(|api, request| api.lease_leases(request)))
        .route("/v3/cluster/member/add", unary(|api, request| api.member_add(request)))
        .route("/v3/cluster/member/remove", unary(|api, request| api.member_remove(request)))
        .route("/v3/cluster/member/list", unary(|api, request| api.member_list(request)))
        .route("/v3/maintenance/alarm", unary(|api, request| api.alarm(request)))
        .route("/v3/maintenance/status", unary(|api, request| api.status(request)))
        .route("/v3/maintenance/snapshot", post(snapshot))
        .route(
            "/v3/maintenance/transfer-leadership",
            unary(|api, request| api.move_leader(request)),
        )
        .route("/v3/auth/authenticate", unary(|api, request| api.authenticate(request)))
        .with_state(api)
}

/// Returns the routes of the monitoring endpoints.
///
/// They need no login and bypass admission control, so that an overloaded node can be observed.
pub(crate) fn monitoring(api: Api) -> Router {
    let version = json!({ "etcdserver": ETCD_VERSION, "etcdcluster": "3.5.0" });
    Router::new()
        .route("/version", get(async move || respond(StatusCode::OK, &version)))
        .route("/health", get(health))
        .route("/metrics", get(metrics))
        .with_state(api)
}

/// Converts a gRPC error into the HTTP response that etcd's gateway would send.
pub(crate) fn error_response(status: &Status) -> Response {
    let message = status.message();
    let body = json!({ "error": message, "message": message, "code": i32::from(status.code()) });
    respond(http_status(status.code()), &body)
}

/// Turns a method with one request and one response into a route.
fn unary<In, Out>(method: fn(&Api, Request<In>) -> BoxFuture<'_, Reply<Out>>) -> MethodRouter<Api>
where
    In: DeserializeOwned + Send + 'static,
    Out: Serialize + 'static,
{
    post(async move |State(api): State<Api>, body: Bytes| {
        let body = if body.is_empty() { b"{}" } else { &body[..] };
        let reply = match serde_json::from_slice(body) {
            Ok(request) => method(&api, Request::new(request)).await,
            Err(error) => Err(Status::invalid_argument(error.to_string())),
        };
        match reply {
            Ok(response) => respond(StatusCode::OK, response.get_ref()),
            Err(status) => error_response(&status),
        }
    })
}

async fn watch(State(api): State<Api>, headers: HeaderMap, body: Bytes) -> Response {
    respond_with_lines(watch::spawn(api.node, requests(body), requires_leader(&headers)))
}

async fn keep_alive(State(api): State<Api>, headers: HeaderMap, body: Bytes) -> Response {
    respond_with_lines(api.keep_alive(requests(body), requires_leader(&headers)))
}

async fn snapshot(State(api): State<Api>) -> Response {
    match backup::send(&api.node).await {
        Ok(chunks) => respond_with_lines(chunks),
        Err(error) => error_response(&error.into()),
    }
}

/// Reports the node as healthy if it can serve a linearizable read.
async fn health(State(api): State<Api>) -> Response {
    let is_healthy = api.node.read().await.is_ok();
    let status = if is_healthy { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    respond(status, &json!({ "health": is_healthy.to_string() }))
}

async fn metrics(State(Api { node }): State<Api>) -> Response {
    let set = |name, value: u64| node.metrics.gauge(name, &[]).set(value as f64);
    if let Some(raft) = node.raft.status() {
        set("raft_is_leader", u64::from(raft.leader == Some(node.raft.id())));
        set("raft_term", raft.term);
        set("raft_commit_index", raft.commit);
        set("raft_applied_index", raft.applied);
        set("raft_uncommitted_entries", raft.last.index.saturating_sub(raft.commit));
    }
    let store = node.store();
    set("kv_keys", store.key_count() as u64);
    set("kv_bytes", store.total_bytes() as u64);
    set("kv_leases", store.leases().len() as u64);
    set("kv_watches", (MAX_WATCHES - node.watches.available_permits()) as u64);
    ([(CONTENT_TYPE, "text/plain; version=0.0.4")], node.metrics.text()).into_response()
}

/// Parses the body of a streaming call, a sequence of JSON objects, into a stream of requests.
///
/// Each object is parsed only when it is needed, because a parsed request can be fifty times as
/// large as its text.
fn requests<T: DeserializeOwned>(mut body: Bytes) -> impl Stream<Item = Result<T, Status>> {
    stream::iter(iter::from_fn(move || {
        let mut objects = Deserializer::from_slice(&body).into_iter();
        let object = objects.next()?;
        // After an error, skipping the rest of the body ends the stream.
        let end = if object.is_ok() { objects.byte_offset() } else { body.len() };
        body = body.slice(end..);
        Some(object.map_err(|error| Status::invalid_argument(error.to_string())))
    }))
}

/// Streams the responses to the client, as one JSON object per line.
fn respond_with_lines<T: Serialize + 'static>(responses: Replies<T>) -> Response {
    let lines = responses.map(|response| {
        let line = match response {
            Ok(result) => json!({ "result": result }),
            Err(status) => json!({ "error": {
                "grpc_code": i32::from(status.code()),
                "http_code": http_status(status.code()).as_u16(),
                "message": status.message(),
            }}),
        };
        Ok::<_, Infallible>(format!("{line}\n"))
    });
    ([(CONTENT_TYPE, "application/json")], Body::from_stream(lines)).into_response()
}

fn respond(status: StatusCode, body: &impl Serialize) -> Response {
    let body = serde_json::to_vec(body).expect("responses contain only known enum values");
    (status, [(CONTENT_TYPE, "application/json")], body).into_response()
}

fn http_status(code: Code) -> StatusCode {
    match code {
        Code::InvalidArgument | Code::OutOfRange => StatusCode::BAD_REQUEST,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::FailedPrecondition => StatusCode::PRECONDITION_FAILED,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    }
}
