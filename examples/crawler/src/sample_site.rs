//! A site of 60 pages that misbehaves in the ways in which real sites do.
//!
//! The pages form a tree, and each links back to `/`. Every tenth page answers 503 the first time.
//! The first request for `/25` starts a ban, during which every request gets 429. `/1` also links
//! to an email address, and to `/loop`, which redirects to itself. A request for `/` resets the
//! site, so that every crawl meets the same problems.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, Uri, header};
use axum::response::{Html, IntoResponse, Redirect, Response};
use tokio::net::TcpListener;

const PAGES: usize = 60;
const LINKS_PER_PAGE: usize = 4;
const BAN: Duration = Duration::from_secs(2);

/// How long a page usually takes.
pub const LATENCY: Duration = Duration::from_millis(150);

/// A running site. It serves until the runtime ends.
#[derive(Clone, Debug)]
pub struct Site {
    /// The URL of the front page.
    pub url: String,
    latency: Duration,
    requests: Arc<Mutex<Vec<Request>>>,
}

/// A request that the site has received.
#[derive(Clone, Debug)]
pub struct Request {
    /// The path that was asked for.
    pub path: String,
    /// When the request arrived.
    pub arrived: Instant,
    /// The status of the response.
    pub status: StatusCode,
}

impl Site {
    /// Starts a site on loopback, whose pages take `latency` each. Port 0 chooses a free port.
    ///
    /// # Errors
    ///
    /// If the port is in use.
    pub async fn start(port: u16, latency: Duration) -> io::Result<Self> {
        let listener = TcpListener::bind(("127.0.0.1", port)).await?;
        let url = format!("http://{}/", listener.local_addr()?);
        let site = Self { url, latency, requests: Arc::default() };
        let routes = Router::new().fallback(respond).with_state(site.clone());
        tokio::spawn(axum::serve(listener, routes).into_future());
        Ok(site)
    }

    /// Returns the requests since the latest one for `/`, in order of arrival.
    pub fn requests(&self) -> Vec<Request> {
        self.requests.lock().unwrap().clone()
    }

    /// Records a request, and decides its status.
    fn record(&self, path: &str) -> StatusCode {
        let mut requests = self.requests.lock().unwrap();
        if path == "/" {
            requests.clear();
        }
        let status = status(path, &requests);
        requests.push(Request { path: path.to_owned(), arrived: Instant::now(), status });
        status
    }
}

fn status(path: &str, earlier: &[Request]) -> StatusCode {
    let ban = earlier.iter().find(|request| request.path == "/25");
    let is_banned = ban.map_or(path == "/25", |ban| ban.arrived.elapsed() < BAN);
    let has_failed = |request: &Request| request.path == path && request.status.is_server_error();

    match page_number(path) {
        _ if is_banned => StatusCode::TOO_MANY_REQUESTS,
        Some(page) if page % 10 == 7 && !earlier.iter().any(has_failed) => {
            StatusCode::SERVICE_UNAVAILABLE
        }
        Some(_) => StatusCode::OK,
        None if path == "/loop" => StatusCode::TEMPORARY_REDIRECT,
        None => StatusCode::NOT_FOUND,
    }
}

#[expect(clippy::disallowed_methods, reason = "the delay stands for the work of a real site")]
async fn respond(State(site): State<Site>, uri: Uri) -> Response {
    let status = site.record(uri.path());
    match (status, page_number(uri.path())) {
        (StatusCode::OK, Some(page)) => {
            tokio::time::sleep(site.latency).await;
            Html(render(page)).into_response()
        }
        (StatusCode::TOO_MANY_REQUESTS, _) => {
            (status, [(header::RETRY_AFTER, BAN.as_secs().to_string())]).into_response()
        }
        (StatusCode::TEMPORARY_REDIRECT, _) => Redirect::temporary("/loop").into_response(),
        _ => status.into_response(),
    }
}

fn page_number(path: &str) -> Option<usize> {
    if path == "/" {
        return Some(0);
    }
    let page = path.strip_prefix('/')?.parse().ok()?;
    (1..PAGES).contains(&page).then_some(page)
}

fn render(page: usize) -> String {
    let first_child = page * LINKS_PER_PAGE + 1;
    let children = first_child..PAGES.min(first_child + LINKS_PER_PAGE);
    let mut links: Vec<_> = children.map(|child| format!("/{child}")).collect();
    if page > 0 {
        links.push("/".to_owned());
    }
    if page == 1 {
        links.extend(["/loop".to_owned(), "mailto:owner@example.org".to_owned()]);
    }

    let mut html = format!("<!doctype html><title>Page {page}</title><h1>Page {page}</h1>\n");
    for link in links {
        html += &format!("<p><a href=\"{link}\">{link}</a>\n");
    }
    html
}
