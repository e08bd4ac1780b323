//! Serves the book on loopback.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io::{ErrorKind, Write as _};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use anyhow::{Context as _, bail};
use flate2::Compression;
use flate2::write::GzEncoder;
use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{HeaderMap, Request, Response, Uri, header};
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

use crate::book::{self, Site};
use crate::lab;

/// This is more than a browser opens, and well below the usual limit on open files.
const CONNECTIONS: usize = 64;

/// Builds the book and serves it until Ctrl-C.
pub(crate) fn run(port: u16) -> anyhow::Result<()> {
    let root = crate::root()?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let listener = listen(port).await?;
        eprintln!("Building the book");
        let site = Arc::new(book::render(&root)?);
        let mut interrupt = signal(SignalKind::interrupt())?; // Ctrl-C is handled from here on.
        println!("http://{}/", listener.local_addr()?);
        std::io::stdout().flush()?;
        tokio::select! {
            () = serve(listener, site) => {}
            _ = interrupt.recv() => {}
        }
        Ok(())
    })
}

/// Listens on the first free port from `first` on.
async fn listen(first: u16) -> anyhow::Result<TcpListener> {
    for port in first..=first.saturating_add(20) {
        match TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await {
            Err(error) if error.kind() == ErrorKind::AddrInUse => {
                eprintln!("Port {port} is taken");
            }
            other => return other.with_context(|| format!("cannot listen on port {port}")),
        }
    }
    bail!("name another port with --port")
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
            let answer = answer(&site, &request);
            async { Ok::<_, Infallible>(answer) }
        });
        let connection = http1::Builder::new().serve_connection(TokioIo::new(stream), service);
        connections.push_back(tokio::spawn(connection));
        // Close the oldest, so that idle connections cannot lock a reader out.
        if connections.len() > CONNECTIONS
            && let Some(oldest) = connections.pop_front()
        {
            oldest.abort();
        }
    }
}

fn answer(site: &Site, request: &Request<Incoming>) -> Response<Full<Bytes>> {
    let path = request.uri().path().trim_start_matches('/');
    if path == "docs/book/lab/play" {
        return play(request);
    }
    if site.contains_key(&format!("{path}/index.html")) {
        // Relative links in a folder's page only work if its URL ends with a slash.
        let redirect =
            Response::builder().status(307).header(header::LOCATION, format!("/{path}/"));
        return redirect.body(Full::default()).expect("the path came from a URL");
    }
    let is_folder = path.is_empty() || path.ends_with('/');
    let path = &if is_folder { format!("{path}index.html") } else { path.to_owned() };
    let (status, path) = if site.contains_key(path) { (200, &**path) } else { (404, "404.html") };
    let kind = match path.rsplit('.').next().unwrap_or_default() {
        "html" => "text/html; charset=utf-8",
        "css" => "text/css",
        "js" => "text/javascript",
        "json" => "application/json",
        "svg" => "image/svg+xml",
        "png" => "image/png",
        "webp" => "image/webp",
        "woff2" => "font/woff2",
        _ => "text/plain; charset=utf-8",
    };
    let mut bytes = site.get(path).cloned().unwrap_or_default();
    let mut answer = Response::builder().status(status).header(header::CONTENT_TYPE, kind);
    // A newer version of the book may later be served on the same port.
    answer =
        answer.header(header::CACHE_CONTROL, "no-cache").header(header::VARY, "accept-encoding");
    if !kind.starts_with("font") && takes_gzip(request.headers()) {
        bytes = gzip(&bytes);
        answer = answer.header(header::CONTENT_ENCODING, "gzip");
    }
    answer.body(Full::new(bytes.into())).expect("the headers are well formed")
}

fn takes_gzip(headers: &HeaderMap) -> bool {
    let taken = headers.get(header::ACCEPT_ENCODING).and_then(|taken| taken.to_str().ok());
    taken.is_some_and(|taken| taken.split(',').any(|encoding| encoding.trim() == "gzip"))
}

/// Compression makes a page about four times smaller, which matters through a tunnel or on a phone.
fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(bytes).and_then(|()| encoder.finish()).expect("a Vec takes everything")
}

/// Plays a run of the lab for one of the book's own pages.
fn play(request: &Request<Incoming>) -> Response<Full<Bytes>> {
    let run = request.uri().query().filter(|_| is_own(request.headers()));
    let recording = run.and_then(lab::play);
    let json = recording.and_then(|recording| serde_json::to_vec(&recording).ok());
    let answer = Response::builder().status(if json.is_some() { 200 } else { 403 });
    let answer = answer.header(header::CONTENT_TYPE, "application/json");
    answer.body(Full::new(json.unwrap_or_default().into())).expect("the header is well formed")
}

/// Returns whether a request comes from one of the book's own pages. A browser lets no other origin send
/// the `x-lab` header. Accepting only `localhost` or an IP address as the host rules out DNS rebinding.
fn is_own(headers: &HeaderMap) -> bool {
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()?.parse::<Uri>().ok());
    let is_address = |name: &str| name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    let name = host.as_ref().and_then(Uri::host);
    headers.contains_key("x-lab")
        && name.is_some_and(|name| name == "localhost" || is_address(name))
}
