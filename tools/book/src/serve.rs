//! Serves the book on loopback.
//!
//! The whole site is rendered into memory at the start, so no request can reach the file system. The
//! only response that is computed is a run of the Raft simulator in [`raft_lab`].

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io::{ErrorKind, Write as _};
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, bail};
use flate2::Compression;
use flate2::write::GzEncoder;
use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{HeaderMap, Request, Response, StatusCode, Uri, header};
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::signal;

use crate::book;
use crate::html::Site;

/// This is more than a browser opens, and well below the usual limit on open files.
const MAX_CONNECTIONS: usize = 64;

/// How many further ports are tried if the requested one is in use.
const FALLBACK_PORTS: u16 = 20;

/// Builds the book and serves it until Ctrl-C.
pub(crate) fn run(root: &Path, port: u16) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let listener = listen(port).await?;
        eprintln!("Building the book");
        let site = Arc::new(book::render(root)?);
        println!("http://{}/", listener.local_addr()?);
        std::io::stdout().flush()?;
        tokio::select! {
            () = serve(listener, site) => {}
            result = signal::ctrl_c() => result.context("cannot wait for Ctrl-C")?,
        }
        Ok(())
    })
}

/// Listens on the first free port from `first` on.
async fn listen(first: u16) -> anyhow::Result<TcpListener> {
    for port in first..=first.saturating_add(FALLBACK_PORTS) {
        let result = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await;
        match result {
            Err(error) if error.kind() == ErrorKind::AddrInUse => {
                eprintln!("Port {port} is in use");
            }
            other => return other.with_context(|| format!("cannot listen on port {port}")),
        }
    }
    bail!("no port is free; choose another with --port")
}

async fn serve(listener: TcpListener, site: Arc<Site>) {
    let mut connections = VecDeque::new();
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            tokio::task::yield_now().await; // The client left, or file descriptors ran out.
            continue;
        };
        let site = Arc::clone(&site);
        let service = service_fn(move |request| {
            let response = respond(&site, &request);
            async { Ok::<_, Infallible>(response) }
        });
        let connection = http1::Builder::new().serve_connection(TokioIo::new(stream), service);
        connections.push_back(tokio::spawn(connection));
        // Close the oldest, so that idle connections cannot lock a reader out.
        if connections.len() > MAX_CONNECTIONS {
            let oldest = connections.pop_front().expect("there are connections");
            oldest.abort();
        }
    }
}

fn respond(site: &Site, request: &Request<Incoming>) -> Response<Full<Bytes>> {
    let path = request.uri().path().trim_start_matches('/');
    if path == "docs/lab/play" {
        return play(request);
    }
    if site.contains_key(&format!("{path}/index.html")) {
        // Relative links in a folder's page only work if its URL ends with a slash.
        return Response::builder()
            .status(StatusCode::TEMPORARY_REDIRECT)
            .header(header::LOCATION, format!("/{path}/"))
            .body(Full::default())
            .expect("the path came from a URL");
    }

    let is_folder = path.is_empty() || path.ends_with('/');
    let file = if is_folder { format!("{path}index.html") } else { path.to_owned() };
    if site.contains_key(&file) {
        send_file(site, &file, StatusCode::OK, request.headers())
    } else {
        send_file(site, "404.html", StatusCode::NOT_FOUND, request.headers())
    }
}

fn send_file(
    site: &Site,
    file: &str,
    status: StatusCode,
    request_headers: &HeaderMap,
) -> Response<Full<Bytes>> {
    let content_type = content_type(file);
    let mut response = Response::builder()
        .status(status)
        .header(header::CONTENT_TYPE, content_type)
        // A newer version of the book may later be served on the same port.
        .header(header::CACHE_CONTROL, "no-cache")
        .header(header::VARY, "accept-encoding");

    let mut body = site.get(file).cloned().unwrap_or_default();
    if !content_type.starts_with("font") && accepts_gzip(request_headers) {
        body = gzip(&body);
        response = response.header(header::CONTENT_ENCODING, "gzip");
    }
    response.body(Full::new(body.into())).expect("the headers are well formed")
}

fn content_type(file: &str) -> &'static str {
    match file.rsplit('.').next().unwrap_or_default() {
        "html" => "text/html; charset=utf-8",
        "css" => "text/css",
        "js" => "text/javascript",
        "json" => "application/json",
        "svg" => "image/svg+xml",
        "png" => "image/png",
        "webp" => "image/webp",
        "woff2" => "font/woff2",
        _ => "text/plain; charset=utf-8",
    }
}

fn accepts_gzip(headers: &HeaderMap) -> bool {
    let Some(value) = headers.get(header::ACCEPT_ENCODING) else { return false };
    value.to_str().unwrap_or_default().split(',').any(|encoding| encoding.trim() == "gzip")
}

/// Compression makes a page about four times smaller, which matters through a tunnel or on a phone.
fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(bytes).expect("writing to a Vec cannot fail");
    encoder.finish().expect("writing to a Vec cannot fail")
}

/// Plays a run of the lab for one of the book's own pages.
fn play(request: &Request<Incoming>) -> Response<Full<Bytes>> {
    let run = request.uri().query().filter(|_| is_from_own_page(request.headers()));
    let Some(json) = run.and_then(raft_lab::play) else {
        let response = Response::builder().status(StatusCode::FORBIDDEN);
        return response.body(Full::default()).expect("the response has no headers");
    };

    let response = Response::builder().header(header::CONTENT_TYPE, "application/json");
    response.body(Full::new(json.into())).expect("the header is well formed")
}

/// Returns whether a request comes from one of the book's own pages. A browser lets no other origin send
/// the `x-lab` header. Accepting only `localhost` or an IP address as the host rules out DNS rebinding.
fn is_from_own_page(headers: &HeaderMap) -> bool {
    let Some(host) = headers.get(header::HOST) else { return false };
    let Ok(uri) = Uri::try_from(host.as_bytes()) else { return false };
    let name = uri.host().unwrap_or_default();

    let is_address = name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    headers.contains_key("x-lab") && (name == "localhost" || is_address)
}
