//! Sites and webhooks on loopback, whose behavior a test controls.

use std::future::IntoFuture as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use parking_lot::Mutex;
use serde_json::{Value, json};
use test_support::wait_until;
use tokio::net::TcpSocket;
use tokio::sync::watch;

/// Settings under which sites are checked ten times per second, and a slow machine fails no check.
pub(crate) const FAST: &str = "every = 0.1\ntimeout = 600\n";

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Mode {
    Up,
    Down,
    /// Requests wait until the mode changes.
    Hanging,
}

/// A site or a webhook. Its response is the metric `requests`, which counts its requests.
pub(crate) struct Server {
    pub(crate) url: String,
    shared: Arc<Shared>,
}

struct Shared {
    mode: watch::Sender<Mode>,
    requests: AtomicUsize,
    /// The JSON bodies of the requests that were answered with 200.
    accepted: Mutex<Vec<Value>>,
}

impl Server {
    pub(crate) fn start(mode: Mode) -> Self {
        let mode = watch::Sender::new(mode);
        let shared = Arc::new(Shared { mode, requests: 0.into(), accepted: Mutex::default() });
        let url = serve(Router::new().fallback(respond).with_state(Arc::clone(&shared)));
        Self { url, shared }
    }

    pub(crate) fn as_site(&self, name: &str) -> String {
        site(name, &self.url)
    }

    pub(crate) fn as_webhook(&self) -> String {
        format!("webhook = '{}'\n", self.url)
    }

    pub(crate) fn set(&self, mode: Mode) {
        self.shared.mode.send_replace(mode);
    }

    pub(crate) fn requests(&self) -> usize {
        self.shared.requests.load(SeqCst)
    }

    pub(crate) async fn wait_for_requests(&self, total: usize) {
        wait_until(&format!("{total} requests arrive"), async || self.requests() >= total).await;
    }

    /// Returns the list of sites in each alert that was accepted.
    pub(crate) fn alerts(&self) -> Vec<Value> {
        self.shared.accepted.lock().iter().map(|message| message["down"].clone()).collect()
    }

    /// Waits until the latest alert says that exactly these sites are down.
    pub(crate) async fn wait_for_alert(&self, down: &[&str]) {
        let is_told = async || self.alerts().last() == Some(&json!(down));
        wait_until(&format!("the webhook is told {down:?}"), is_told).await;
    }
}

async fn respond(State(shared): State<Arc<Shared>>, body: String) -> Result<String, StatusCode> {
    let number = shared.requests.fetch_add(1, SeqCst) + 1;
    let mode = *shared.mode.subscribe().wait_for(|mode| *mode != Mode::Hanging).await.unwrap();
    if mode == Mode::Down {
        return Err(StatusCode::SERVICE_UNAVAILABLE);
    }
    if let Ok(message) = body.parse() {
        shared.accepted.lock().push(message);
    }
    Ok(format!("requests_failed 0\nrequests {number}\n"))
}

/// Serves the routes on a free port, and returns their URL.
pub(crate) fn serve(routes: Router) -> String {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let listener = socket.listen(1_024).unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(axum::serve(listener, routes).into_future());
    format!("http://{address}")
}

/// Returns the configuration of a site whose metric `requests` is collected.
pub(crate) fn site(name: &str, url: &str) -> String {
    format!("[[site]]\nname = '{name}'\nurl = '{url}'\nmetric = 'requests'\n")
}
