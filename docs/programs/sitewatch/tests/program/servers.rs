//! Sites and receivers on loopback, whose behaviour a test controls.
//!
//! They speak just enough HTTP over blocking sockets, so a test can also send broken responses.

use std::io::{BufRead as _, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, AtomicUsize, Ordering::SeqCst};
use std::sync::mpsc::{self, sync_channel};
use std::thread;

use parking_lot::Mutex;

use crate::harness::{TIMEOUT, eventually};

/// A website that counts its requests, and answers with the status and body that the test sets.
pub(crate) struct Site {
    pub(crate) url: String,
    state: Arc<SiteState>,
}

struct SiteState {
    status: AtomicU16,
    body: Mutex<String>,
    requests: AtomicUsize,
}

impl Site {
    pub(crate) fn start() -> Self {
        let body = Mutex::new("Welcome".to_owned());
        let state = Arc::new(SiteState { status: 200.into(), body, requests: 0.into() });
        let shared = Arc::clone(&state);
        let address = serve(move |stream| {
            if read_request(&stream).is_some() {
                shared.requests.fetch_add(1, SeqCst);
                respond(stream, shared.status.load(SeqCst), &shared.body.lock());
            }
        });
        Self { url: format!("http://{address}"), state }
    }

    pub(crate) fn config(&self, name: &str) -> String {
        site_config(name, &self.url)
    }

    pub(crate) fn set_status(&self, status: u16) {
        self.state.status.store(status, SeqCst);
    }

    pub(crate) fn set_body(&self, body: &str) {
        body.clone_into(&mut self.state.body.lock());
    }

    pub(crate) fn requests(&self) -> usize {
        self.state.requests.load(SeqCst)
    }

    /// Waits for this many further requests.
    #[track_caller]
    pub(crate) fn wait_for_requests(&self, count: usize) {
        let target = self.requests() + count;
        assert!(eventually(|| self.requests() >= target), "the site is no longer checked");
    }
}

/// A webhook that keeps the messages that it accepts.
pub(crate) struct Receiver {
    pub(crate) url: String,
    status: Arc<AtomicU16>,
    pub(crate) accepted: mpsc::Receiver<String>,
}

impl Receiver {
    pub(crate) fn start() -> Self {
        Self::with(|_, status| status)
    }

    /// Starts a receiver with its own logic.
    ///
    /// `decide` gets the body and the status that was set, and returns the status to answer with.
    pub(crate) fn with(decide: impl Fn(&str, u16) -> u16 + Send + Sync + 'static) -> Self {
        let (sender, accepted) = sync_channel(1_000);
        let status = Arc::new(AtomicU16::new(200));
        let shared = Arc::clone(&status);
        let address = serve(move |stream| {
            let Some(body) = read_request(&stream) else { return };
            let status = decide(&body, shared.load(SeqCst));
            if status == 200 {
                let _ = sender.send(body);
            }
            respond(stream, status, "");
        });
        Self { url: format!("http://{address}"), status, accepted }
    }

    pub(crate) fn config(&self) -> String {
        format!("receivers = ['{}']\n", self.url)
    }

    pub(crate) fn set_status(&self, status: u16) {
        self.status.store(status, SeqCst);
    }

    #[track_caller]
    pub(crate) fn next(&self) -> String {
        self.accepted.recv_timeout(TIMEOUT).expect("no alert arrived")
    }

    /// Checks that the next message contains `text`, and returns it.
    #[track_caller]
    pub(crate) fn expect(&self, text: &str) -> String {
        let message = self.next();
        assert!(message.contains(text), "expected `{text}`, but got {message}");
        message
    }
}

/// Listens on a free port, and handles each connection on a thread of its own.
pub(crate) fn serve(handle: impl Fn(TcpStream) + Send + Sync + 'static) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let handle = Arc::new(handle);
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let handle = Arc::clone(&handle);
            thread::spawn(move || handle(stream));
        }
    });
    address
}

/// Reads an HTTP request, and returns its body. Returns `None` if the request is incomplete.
pub(crate) fn read_request(stream: impl Read) -> Option<String> {
    let mut reader = BufReader::new(stream);
    let mut length = 0;
    loop {
        let line = reader.by_ref().lines().next()?.ok()?;
        if line.is_empty() {
            break;
        }
        if let Some(number) = line.strip_prefix("content-length: ") {
            length = number.parse().ok()?;
        }
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body).ok()?;
    String::from_utf8(body).ok()
}

/// Writes an HTTP response. Errors are ignored, because the program may have been killed.
pub(crate) fn respond(mut stream: impl Write, status: u16, body: &str) {
    let response = format!("HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    let _ = stream.write_all(response.as_bytes());
}

/// Returns the configuration of a site that is checked ten times per second.
pub(crate) fn site_config(name: &str, url: &str) -> String {
    format!("[[site]]\nname = '{name}'\nurl = '{url}'\nevery = 0.1\n")
}
