//! Decides whether a request is served: it must be authorized, and the node must have capacity.
//!
//! An overloaded node refuses requests instead of queueing them. A refused request has not reached
//! Raft, so the client may safely send it again.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::header::{AUTHORIZATION, CONTENT_TYPE, HOST, ORIGIN};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, Uri};
use axum::middleware::Next;
use axum::response::Response;
use http_body_util::BodyExt as _;
use metrics::{Histogram, SECONDS};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use tonic::{Code, Status};

use crate::error::Error;
use crate::gateway;
use crate::node::Node;
use crate::server::Activity;

/// The maximum number of requests in progress. Streams can stay open indefinitely, so they have a
/// separate limit of the same size and cannot starve ordinary requests.
const MAX_REQUESTS: usize = 4096;
/// The maximum size of a request body, which is enough for the largest write in base64.
const MAX_BODY_BYTES: usize = 3 << 20;
/// The memory for all request bodies together.
const BODY_BUDGET_BYTES: usize = 128 << 20;
/// What a request is charged in addition to its body, for its task and its headers.
const REQUEST_OVERHEAD_BYTES: u32 = 8 << 10;
/// The memory for all [`PUBLIC_CALLS`] together. It covers the overhead of only an eighth of
/// [`MAX_REQUESTS`], so clients that have not logged in cannot lock out those that have.
const PUBLIC_BODY_BUDGET_BYTES: usize = 4 << 20;
const MAX_PUBLIC_BODY_BYTES: usize = 4 << 10;
const BODY_TIMEOUT: Duration = Duration::from_secs(30);

const GRPC_STREAMS: [&str; 2] = ["/etcdserverpb.Watch/Watch", "/etcdserverpb.Lease/LeaseKeepAlive"];
/// Clients find the nodes and log in with these calls, so they need no token, as in etcd.
const PUBLIC_CALLS: [&str; 6] = [
    "/etcdserverpb.Auth/Authenticate",
    "/etcdserverpb.Cluster/MemberList",
    "/etcdserverpb.Maintenance/Status",
    "/v3/auth/authenticate",
    "/v3/cluster/member/list",
    "/v3/maintenance/status",
];

/// The node's limits. A request holds permits of these semaphores until its response has been sent.
pub(crate) struct Admission {
    node: Arc<Node>,
    requests: Arc<Semaphore>,
    streams: Arc<Semaphore>,
    body_bytes: Arc<Semaphore>,
    public_body_bytes: Arc<Semaphore>,
    latency: Histogram,
}

/// Middleware that passes an API call on to its handler, or refuses it with an error.
pub(crate) async fn admit(
    State(admission): State<Arc<Admission>>,
    request: Request,
    next: Next,
) -> Response {
    let headers = request.headers().clone();
    admission.serve(request, next).await.unwrap_or_else(|status| refuse(&headers, status))
}

/// Succeeds if the request has a valid token, or if the node requires no login.
pub(crate) fn check_token(node: &Node, headers: &HeaderMap) -> Result<(), Error> {
    let Some(user) = &node.user else { return Ok(()) };
    let token = headers.get("token").or(headers.get(AUTHORIZATION));
    user.check(token.ok_or(Error::MissingToken)?.as_bytes())
}

/// Returns whether the client would rather get an error than wait while this node has no leader.
///
/// That is `WithRequireLeader` in etcd's Go client. The JSON gateway uses the longer name.
pub(crate) fn requires_leader(headers: &HeaderMap) -> bool {
    let value = headers.get("hasleader").or(headers.get("grpc-metadata-hasleader"));
    value.is_some_and(|value| value == "true")
}

/// Returns an error in the protocol that the client speaks.
fn refuse(headers: &HeaderMap, status: Status) -> Response {
    let content_type = headers.get(CONTENT_TYPE);
    if content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/grpc")) {
        status.into_http()
    } else {
        gateway::error_response(&status)
    }
}

impl Admission {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self {
            requests: Arc::new(Semaphore::new(MAX_REQUESTS)),
            streams: Arc::new(Semaphore::new(MAX_REQUESTS)),
            body_bytes: Arc::new(Semaphore::new(BODY_BUDGET_BYTES)),
            public_body_bytes: Arc::new(Semaphore::new(PUBLIC_BODY_BUDGET_BYTES)),
            latency: node.metrics.histogram("kv_request_seconds", &[], &SECONDS),
            node,
        }
    }

    /// Checks a request, reserves memory and a slot for it, and passes it on to `next`.
    async fn serve(&self, request: Request, next: Next) -> Result<Response, Status> {
        let start = Instant::now();
        let (head, mut body) = request.into_parts();
        let uri = head.uri.clone();
        let path = uri.path();
        self.reject_web_pages(&head.headers)?;
        let is_public = PUBLIC_CALLS.contains(&path);
        if !is_public {
            check_token(&self.node, &head.headers)?;
        }
        if requires_leader(&head.headers) && !self.node.has_leader() {
            return Err(Error::NoLeader.into());
        }

        // The body is read first, so that a client that sends it slowly occupies no request slot.
        let budget = if is_public { &self.public_body_bytes } else { &self.body_bytes };
        let mut memory = acquire(budget, REQUEST_OVERHEAD_BYTES)?;
        let is_grpc_stream = GRPC_STREAMS.contains(&path);
        if !is_grpc_stream {
            let limit = if is_public { MAX_PUBLIC_BODY_BYTES } else { MAX_BODY_BYTES };
            let read = timeout(BODY_TIMEOUT, read_body(body, limit, &mut memory)).await;
            let Ok(bytes) = read else { return Err(Error::TimedOut.into()) };
            body = Body::from(bytes?);
        }

        let is_stream = is_grpc_stream || path == "/v3/watch";
        let slot = acquire(if is_stream { &self.streams } else { &self.requests }, 1)?;
        // Mark the connection as busy, so that the server does not close it to admit a new one.
        // Public calls are excluded, or clients without a token could occupy every connection.
        let activity = head.extensions.get::<Activity>().filter(|_| !is_public);
        let busy = activity.map(Activity::begin);

        let response = next.run(Request::from_parts(head, body)).await;
        self.latency.observe(start.elapsed().as_secs_f64());
        if is_unknown_call(&response) {
            return Err(Status::unimplemented(format!("kv does not implement {path}")));
        }
        Ok(hold_until_sent(response, (memory, slot, busy)))
    }

    /// Refuses requests from web pages, which could otherwise reach a store on loopback.
    ///
    /// A browser sends `Origin` with every POST. A site can also point its own name at this machine
    /// (DNS rebinding); then that name is in `Host`. With TLS the browser itself refuses that.
    fn reject_web_pages(&self, headers: &HeaderMap) -> Result<(), Status> {
        if headers.contains_key(ORIGIN) {
            return Err(Status::permission_denied("kv does not serve web pages"));
        }
        let Some(host) = headers.get(HOST) else { return Ok(()) };
        let own_url = self.node.client_url.parse::<Uri>().unwrap_or_default();
        let is_allowed_host = Authority::try_from(host.as_bytes()).is_ok_and(|authority| {
            let name = authority.host();
            name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
                || name.eq_ignore_ascii_case("localhost")
                || name.eq_ignore_ascii_case(own_url.host().unwrap_or_default())
        });
        if is_allowed_host || own_url.scheme_str() == Some("https") {
            return Ok(());
        }
        Err(Status::permission_denied("unknown host name: start the node with --advertise-client"))
    }
}

/// Reads a whole body of at most `limit` bytes, and adds its size to `memory`.
async fn read_body(
    mut body: Body,
    limit: usize,
    memory: &mut OwnedSemaphorePermit,
) -> Result<Vec<u8>, Status> {
    let budget = Arc::clone(memory.semaphore());
    let mut bytes = Vec::new();
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| Status::invalid_argument(error.to_string()))?;
        let Some(data) = frame.data_ref() else { continue };
        if bytes.len() + data.len() > limit {
            return Err(Error::RequestTooLarge.into());
        }
        memory.merge(acquire(&budget, data.len() as u32)?);
        bytes.extend_from_slice(data);
    }
    Ok(bytes)
}

/// Keeps `guards` alive until the body of the response has been sent or dropped.
fn hold_until_sent(response: Response, guards: impl Send + 'static) -> Response {
    let (head, body) = response.into_parts();
    // The closure changes nothing. It only makes the body the owner of the guards.
    let body = body.map_err(move |error| {
        let _ = &guards;
        error
    });
    Response::from_parts(head, Body::new(body))
}

/// Returns whether this is tonic's response to an unknown path: `Unimplemented` with no message.
fn is_unknown_call(response: &Response) -> bool {
    let status = Status::from_header_map(response.headers());
    status.is_some_and(|status| status.code() == Code::Unimplemented && status.message().is_empty())
}

fn acquire(semaphore: &Arc<Semaphore>, count: u32) -> Result<OwnedSemaphorePermit, Error> {
    Arc::clone(semaphore).try_acquire_many_owned(count).map_err(|_| Error::TooManyRequests)
}
