//! A local HTTP server for the web page that shows the current exercise and its verdict.
//!
//! A request can choose which exercise is open, and nothing else. It carries no code, and no
//! request changes a file of the reader. Requests that come from other sites are refused.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::sync::mpsc::SyncSender;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use crate::watch::Event;

/// With the same port at every start, a page that is still open reconnects by itself.
const PREFERRED_PORT: u16 = 7733;

/// Asks the operating system to choose a port.
const ANY_FREE_PORT: u16 = 0;

const MAX_REQUEST_BYTES: u64 = 32 * 1024;
const TIMEOUT: Duration = Duration::from_secs(10);

const HTML: &str = "Content-Type: text/html; charset=utf-8";

/// A handle to a small HTTP server that uses one thread for each connection.
#[derive(Clone, Debug)]
pub(crate) struct Server {
    port: u16,
    /// The HTML that shows the current exercise.
    view: Arc<Mutex<String>>,
    events: SyncSender<Event>,
}

#[derive(Debug, Default)]
struct Request {
    method: String,
    path: String,
    host: String,
    /// The header `Sec-Fetch-Site`, in which a browser says where the request comes from.
    site: Option<String>,
}

struct Response {
    status: &'static str,
    /// A header that differs between responses.
    header: &'static str,
    body: String,
}

impl Server {
    /// Starts serving in the background. Links that the reader follows are sent to `events`.
    pub(crate) fn start(events: SyncSender<Event>) -> io::Result<Self> {
        let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port));
        let listener = bind(PREFERRED_PORT).or_else(|_| bind(ANY_FREE_PORT))?;
        let server = Self { port: listener.local_addr()?.port(), view: Arc::default(), events };
        let acceptor = server.clone();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let server = acceptor.clone();
                thread::spawn(move || server.serve(&stream));
            }
        });
        Ok(server)
    }

    pub(crate) fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Replaces the HTML that later requests receive.
    pub(crate) fn publish(&self, view: String) {
        *self.view.lock().unwrap() = view;
    }

    fn serve(&self, mut stream: &TcpStream) -> io::Result<()> {
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        let Response { status, header, body } = self.respond(&read_request(stream)?);
        let response = format!(
            "HTTP/1.1 {status}\r\n{header}\r\nContent-Length: {}\r\nConnection: close\r\n\
             Cache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\n\
             Content-Security-Policy: default-src 'self'; frame-ancestors 'none'\r\n\r\n{body}",
            body.len()
        );
        stream.write_all(response.as_bytes())
    }

    fn respond(&self, request: &Request) -> Response {
        if !request.is_allowed() {
            return Response::error("403 Forbidden");
        }
        if request.method != "GET" {
            return Response::error("405 Method Not Allowed");
        }
        if let Some(name) = request.path.strip_prefix("/open/")
            && name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '-')
        {
            _ = self.events.send(Event::Clicked(name.to_owned()));
            return Response::redirect_to_page();
        }
        let view = self.view.lock().unwrap().clone();
        match &*request.path {
            "/" => Response::ok(HTML, &include_str!("page.html").replace("<!-- view -->", &view)),
            "/view" => Response::ok(HTML, &view),
            "/page.css" => Response::ok("Content-Type: text/css", include_str!("page.css")),
            "/page.js" => Response::ok("Content-Type: text/javascript", include_str!("page.js")),
            _ => Response::error("404 Not Found"),
        }
    }
}

impl Request {
    /// Returns whether the request is safe to answer, given that any site can send one to loopback.
    fn is_allowed(&self) -> bool {
        // Another name means that a site has pointed its own domain at loopback (DNS rebinding).
        let host = self.host.split(':').next().unwrap_or_default();
        let is_local = ["127.0.0.1", "localhost"].contains(&host);
        let is_same_origin = matches!(self.site.as_deref(), None | Some("none" | "same-origin"));
        // Any site may link to the page itself, because it cannot read what it links to.
        is_local && (is_same_origin || self.path == "/")
    }
}

impl Response {
    fn ok(content_type: &'static str, body: &str) -> Self {
        Self { status: "200 OK", header: content_type, body: body.to_owned() }
    }

    fn redirect_to_page() -> Self {
        Self { status: "303 See Other", header: "Location: /", body: String::new() }
    }

    fn error(status: &'static str) -> Self {
        Self { status, header: HTML, body: status.to_owned() }
    }
}

/// Reads the request line and the headers, up to the empty line that ends them.
fn read_request(stream: &TcpStream) -> io::Result<Request> {
    let mut lines = BufReader::new(stream.take(MAX_REQUEST_BYTES)).lines();
    let request_line = lines.next().transpose()?.unwrap_or_default();
    let mut words = request_line.split(' ').map(str::to_owned);
    let method = words.next().unwrap_or_default();
    let path = words.next().unwrap_or_default();
    let mut request = Request { method, path, ..Request::default() };
    for line in lines {
        let line = line?.to_ascii_lowercase();
        match line.split_once(':') {
            Some(("host", value)) => value.trim().clone_into(&mut request.host),
            Some(("sec-fetch-site", value)) => request.site = Some(value.trim().to_owned()),
            Some(_) => {}
            None => return Ok(request),
        }
    }
    Err(io::ErrorKind::UnexpectedEof.into())
}
