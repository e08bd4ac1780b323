//! A local HTTP server for the web page that shows the current exercise and its verdict.
//!
//! A request can choose which exercise is open, and nothing else. It carries no code, and no
//! request changes a file of the reader. Requests that come from other sites are refused.

use std::net::{Ipv4Addr, TcpListener};
use std::sync::mpsc::SyncSender;
use std::sync::{Arc, Mutex};
use std::{io, thread};

use axum::extract::{Path, Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::Next;
use axum::response::{Html, IntoResponse, Redirect, Response};
use axum::routing::get;
use axum::{Router, middleware};

use crate::watch::Event;

/// With the same port at every start, a page that is still open reconnects by itself.
const PREFERRED_PORT: u16 = 7733;

/// Asks the operating system to choose a port.
const ANY_FREE_PORT: u16 = 0;

/// A handle to the server, which runs on a thread of its own.
#[derive(Clone, Debug)]
pub(crate) struct Server {
    port: u16,
    /// The HTML that shows the current exercise.
    view: Arc<Mutex<String>>,
    events: SyncSender<Event>,
}

impl Server {
    /// Starts serving in the background. Links that the reader follows are sent to `events`.
    pub(crate) fn start(events: SyncSender<Event>) -> io::Result<Self> {
        let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port));
        let listener = bind(PREFERRED_PORT).or_else(|_| bind(ANY_FREE_PORT))?;
        listener.set_nonblocking(true)?;
        let server = Self { port: listener.local_addr()?.port(), view: Arc::default(), events };

        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let listener = runtime.block_on(async { tokio::net::TcpListener::from_std(listener) })?;
        let serve = axum::serve(listener, router(server.clone()));
        thread::spawn(move || runtime.block_on(serve.into_future()));
        Ok(server)
    }

    pub(crate) fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Replaces the HTML that later requests receive.
    pub(crate) fn publish(&self, view: String) {
        *self.view.lock().unwrap() = view;
    }
}

fn router(server: Server) -> Router {
    let css = [include_str!("page.css"), simnet::diagram::CSS].concat();
    let style = ([(header::CONTENT_TYPE, "text/css")], css);
    let script = ([(header::CONTENT_TYPE, "text/javascript")], include_str!("page.js"));
    Router::new()
        .route("/", get(page))
        .route("/view", get(view))
        .route("/open/{name}", get(open))
        .route("/page.css", get(style))
        .route("/page.js", get(script))
        .layer(middleware::from_fn(protect))
        .with_state(server)
}

async fn page(server: State<Server>) -> Html<String> {
    let Html(view) = view(server).await;
    Html(include_str!("page.html").replace("<!-- view -->", &view))
}

async fn view(State(server): State<Server>) -> Html<String> {
    Html(server.view.lock().unwrap().clone())
}

async fn open(
    State(server): State<Server>,
    Path(name): Path<String>,
) -> Result<Redirect, StatusCode> {
    // An unknown name is printed in the terminal, so it must not contain control characters.
    if !name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '-') {
        return Err(StatusCode::NOT_FOUND);
    }
    // Waiting for capacity would block the server's only thread.
    server.events.try_send(Event::Clicked(name)).map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
    Ok(Redirect::to("/"))
}

/// Refuses requests from other sites, and restricts what a browser does with the other responses.
async fn protect(request: Request, next: Next) -> Response {
    if !is_allowed(&request) {
        return StatusCode::FORBIDDEN.into_response();
    }
    let headers = [
        (header::CACHE_CONTROL, "no-store"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CONTENT_SECURITY_POLICY, "default-src 'self'; frame-ancestors 'none'"),
    ];
    (headers, next.run(request).await).into_response()
}

/// Returns whether a request is safe to answer, given that any site can send one to loopback.
fn is_allowed(request: &Request) -> bool {
    let header = |name| request.headers().get(name).map(|value| value.to_str().unwrap_or_default());

    // Another name means that a site has pointed its own domain at loopback (DNS rebinding).
    let host = header("host").and_then(|host| host.split(':').next());
    let is_local = matches!(host, Some("127.0.0.1" | "localhost"));
    // In this header, a browser says where the request comes from.
    let is_same_origin = matches!(header("sec-fetch-site"), None | Some("none" | "same-origin"));
    // Any site may link to the page itself, because it cannot read what it links to.
    is_local && (is_same_origin || request.uri().path() == "/")
}
