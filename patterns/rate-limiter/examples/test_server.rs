//! Serves pages on loopback, on which you can try the HTTP clients of the how-to pages.
//!
//! `cargo run -p rate-limiter --example test_server -- serve`
//!
//! Without `serve`, it only lists its pages. A port may follow, and the default is 8077.
//!
//! In your own crate, it needs:
//!
//! ```sh
//! cargo add axum@0.8
//! cargo add futures-util
//! cargo add tokio -F full
//! ```

use std::convert::Infallible;
use std::env;
use std::error::Error;
use std::future::pending;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use axum::body::Body;
use axum::extract::Path;
use axum::http::{StatusCode, header::RETRY_AFTER};
use axum::response::{IntoResponse, Response};
use axum::{Router, routing::get};
use futures_util::stream;
use tokio::net::TcpListener;
use tokio::time::sleep;

const USAGE: &str = "\
usage: test_server serve [PORT]

/page/NAME     answers after 0.1 s, with 1,000 bytes
/slow/MS       answers after MS milliseconds, with 1,000 bytes
/bytes/COUNT   answers at once, with COUNT bytes
/limited/NAME  allows five requests in any second, and answers others with 429 and Retry-After
/missing       answers with 404
/hang          never answers
/endless       sends a body that never ends";

const PAGE_BYTES: usize = 1_000;
const CHUNK_BYTES: usize = 64 * 1024;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    println!("{USAGE}");
    let port = match env::args().skip(1).collect::<Vec<_>>().as_slice() {
        [command] if command == "serve" => 8077,
        [command, port] if command == "serve" => port.parse()?,
        _ => return Ok(()),
    };

    let router = Router::new()
        .route("/page/{name}", get(|| slow(Path(100))))
        .route("/slow/{milliseconds}", get(slow))
        .route("/bytes/{count}", get(async |Path(count)| body(count)))
        .route("/limited/{name}", get(limited))
        .route("/hang", get(pending::<()>))
        .route("/endless", get(async || body(usize::MAX)))
        .fallback((StatusCode::NOT_FOUND, "there is no such page\n"));
    let listener = TcpListener::bind(("127.0.0.1", port)).await?;
    println!("\nServing http://{} until Ctrl-C", listener.local_addr()?);
    Ok(axum::serve(listener, router).await?)
}

async fn slow(Path(milliseconds): Path<u64>) -> String {
    sleep(Duration::from_millis(milliseconds)).await;
    "x".repeat(PAGE_BYTES)
}

/// Returns a body that is produced chunk by chunk, and so can have any length.
fn body(length: usize) -> Body {
    let chunk = move |sent: usize| Ok::<_, Infallible>("x".repeat(CHUNK_BYTES.min(length - sent)));
    Body::from_stream(stream::iter((0..length).step_by(CHUNK_BYTES).map(chunk)))
}

async fn limited() -> Response {
    static ACCEPTED: Mutex<Vec<Instant>> = Mutex::new(Vec::new());

    let mut accepted = ACCEPTED.lock().unwrap();
    accepted.retain(|time| time.elapsed() < Duration::from_secs(1));
    if accepted.len() == 5 {
        return (StatusCode::TOO_MANY_REQUESTS, [(RETRY_AFTER, "1")], "slow down\n")
            .into_response();
    }
    accepted.push(Instant::now());
    "x".repeat(PAGE_BYTES).into_response()
}
