//! Accepts the connections of clients. HTTP/1 and HTTP/2, which carries gRPC, share one port.
//!
//! The number of connections is limited. At the limit, a new connection replaces the one that has
//! been idle for the longest time, so idle and slow clients cannot lock the others out. What each
//! connection may send before its client has logged in is limited too, in `allowance.rs`.

use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use axum::Router;
use axum::serve::Listener;
use hyper::body::Incoming;
use hyper::service::{Service as _, service_fn};
use hyper::{Request, Version};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use parking_lot::Mutex;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use tokio::io::{AsyncRead, AsyncWrite, join, split};
use tokio::net::{TcpListener, TcpStream};
use tokio::select;
use tokio::task::JoinHandle;
use tokio_rustls::TlsAcceptor;

use crate::admission::check_token;
use crate::allowance::{Allowance, MeteredReader};
use crate::node::Node;

/// The maximum number of client connections. Of the usual 1,024 file descriptors, this leaves
/// enough for the Raft log and for connections to other nodes.
const MAX_CONNECTIONS: usize = 800;
/// How often HTTP/2 clients are pinged, so that the watches of a dead client are released.
const PING_INTERVAL: Duration = Duration::from_mins(1);
const MAX_HTTP1_BUFFER_BYTES: usize = 64 << 10;
/// The maximum number of concurrent streams on one connection. It is high because clients wait
/// silently at this limit, whereas `admission.rs` refuses excess streams with an error.
const MAX_HTTP2_STREAMS: u32 = 10_000;

/// Tracks whether a connection is serving requests. Each request has it as an extension.
#[derive(Clone)]
pub(crate) struct Activity {
    usage: Arc<Mutex<Usage>>,
}

struct Usage {
    requests: usize,
    last_used: Instant,
}

/// A guard that keeps a connection from being closed to admit a new one.
pub(crate) struct Busy {
    activity: Activity,
}

struct Connection {
    activity: Activity,
    task: JoinHandle<()>,
}

/// Accepts connections until the future is dropped, and spawns a task for each.
pub(crate) async fn serve(
    mut listener: TcpListener,
    tls: Option<TlsAcceptor>,
    router: Router,
    node: &Arc<Node>,
) {
    let mut connections: Vec<Connection> = Vec::new();
    loop {
        let (socket, client) = Listener::accept(&mut listener).await;
        connections.retain(|connection| !connection.task.is_finished());
        if connections.len() >= MAX_CONNECTIONS {
            // If all connections are busy, the new one is closed.
            let Some(index) = longest_idle(&connections) else { continue };
            let task = connections.swap_remove(index).task;
            task.abort();
            // Its file descriptor is free only when the task has ended.
            let _ = task.await;
        }
        let usage = Usage { requests: 0, last_used: Instant::now() };
        let activity = Activity { usage: Arc::new(Mutex::new(usage)) };
        let connection = serve_connection(
            socket,
            tls.clone(),
            router.clone(),
            activity.clone(),
            Arc::clone(node),
        );
        let task = node.shutdown.spawn(client.to_string(), connection);
        connections.push(Connection { activity, task });
    }
}

/// Returns the index of the connection that has been idle the longest, unless all are busy.
fn longest_idle(connections: &[Connection]) -> Option<usize> {
    let idle = connections.iter().enumerate().filter_map(|(index, connection)| {
        let usage = connection.activity.usage.lock();
        (usage.requests == 0).then_some((usage.last_used, index))
    });
    idle.min().map(|(_, index)| index)
}

/// Performs the TLS handshake if TLS is enabled, and then serves the connection's requests.
async fn serve_connection(
    socket: TcpStream,
    tls: Option<TlsAcceptor>,
    router: Router,
    activity: Activity,
    node: Arc<Node>,
) {
    // A gRPC response is several small writes. With Nagle's algorithm, each would wait until the
    // client has acknowledged the previous one.
    let _ = socket.set_nodelay(true);
    let Some(tls) = tls else { return serve_http(socket, router, activity, &node).await };
    let handshake = select! {
        handshake = tls.accept(socket) => handshake,
        // No request is in progress yet, so shutdown need not wait for this client.
        () = node.shutdown.stopped() => return,
    };
    if let Ok(stream) = handshake {
        serve_http(stream, router, activity, &node).await;
    }
}

/// Serves requests until the client disconnects, and shuts down gracefully when the node stops.
async fn serve_http(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    router: Router,
    activity: Activity,
    node: &Node,
) {
    let allowance = Arc::new(Allowance::new());
    let (reader, writer) = split(stream);
    let stream = join(MeteredReader::new(reader, Arc::clone(&allowance)), writer);

    let router = TowerToHyperService::new(router);
    let service = service_fn(|mut request: Request<Incoming>| {
        if allowance.is_limited() {
            // HTTP/1 needs no limit, because it serves one request at a time.
            let is_http1 = request.version() < Version::HTTP_2;
            if is_http1 || check_token(node, request.headers()).is_ok() {
                allowance.lift_limit();
            } else {
                allowance.charge_request();
            }
        }
        request.extensions_mut().insert(activity.clone());
        router.call(request)
    });
    let mut builder = Builder::new(TokioExecutor::new());
    builder.http1().max_buf_size(MAX_HTTP1_BUFFER_BYTES);
    builder.http2().max_concurrent_streams(MAX_HTTP2_STREAMS);
    builder.http2().timer(TokioTimer::new()).keep_alive_interval(PING_INTERVAL);
    let mut connection = pin!(builder.serve_connection(TokioIo::new(stream), service));
    select! {
        _ = connection.as_mut() => return,
        () = node.shutdown.stopped() => {}
        () = allowance.half_spent() => {}
    }
    connection.as_mut().graceful_shutdown();
    let _ = connection.await;
}

impl Activity {
    /// Counts a request as in progress until the returned guard is dropped.
    pub(crate) fn begin(&self) -> Busy {
        self.usage.lock().requests += 1;
        Busy { activity: self.clone() }
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        let mut usage = self.activity.usage.lock();
        usage.requests -= 1;
        usage.last_used = Instant::now();
    }
}

/// Sets up TLS. With an authority, clients must present a certificate that it has signed.
pub(crate) fn tls(
    cert: &Path,
    key: &Path,
    authority: Option<&Path>,
) -> anyhow::Result<TlsAcceptor> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let mut verifier = WebPkiClientVerifier::no_client_auth();
    if let Some(authority) = authority {
        let mut roots = RootCertStore::empty();
        for certificate in certificates(authority)? {
            roots.add(certificate)?;
        }
        let provider = Arc::clone(&provider);
        verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider).build()?;
    }
    let key = PrivateKeyDer::from_pem_file(key)
        .with_context(|| format!("cannot read a private key from {}", key.display()))?;
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_client_cert_verifier(verifier)
        .with_single_cert(certificates(cert)?, key)
        .with_context(|| format!("cannot use {}", cert.display()))?;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(Arc::new(config).into())
}

fn certificates(file: &Path) -> anyhow::Result<Vec<CertificateDer<'static>>> {
    CertificateDer::pem_file_iter(file)
        .and_then(Iterator::collect)
        .with_context(|| format!("cannot read certificates from {}", file.display()))
}
