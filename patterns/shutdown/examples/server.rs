//! A server receives SIGTERM while one client waits for a slow response and another listens to an
//! idle event stream. The response is delivered, the stream ends, and the process exits long before
//! its timeout.
//!
//! `cargo run -p shutdown --example server`

use std::convert::Infallible;
use std::error::Error;
use std::process::{self, Command};
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::State;
use axum::response::sse::{Event, Sse};
use axum::routing::get;
use futures_util::{Stream, StreamExt, stream};
use shutdown::{Shutdown, signal};
use tokio::net::TcpListener;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let shutdown = Shutdown::new();
    let app = Router::new()
        .route("/slow", get(slow))
        .route("/events", get(events))
        .with_state(shutdown.clone());

    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}", listener.local_addr()?);
    let server = axum::serve(listener, app).with_graceful_shutdown(shutdown.stopped());
    shutdown.spawn("server", server.into_future());
    let clients = tokio::spawn(run_clients(url));

    signal().await;
    let start = Instant::now();
    let unfinished = shutdown.finish(Duration::from_secs(10)).await;
    println!("shut down in {:.1?}, unfinished tasks: {unfinished:?}", start.elapsed());

    clients.await??;
    // Returning from `main` would wait for any thread that an unfinished task is blocking.
    process::exit(i32::from(!unfinished.is_empty()))
}

/// Takes a second to respond. The process receives SIGTERM in the meantime.
async fn slow() -> &'static str {
    let kill = Command::new("kill").args(["-TERM", &process::id().to_string()]).status();
    assert!(kill.is_ok_and(|status| status.success()), "this example needs Unix");

    #[expect(clippy::disallowed_methods, reason = "the sleep simulates slow work")]
    tokio::time::sleep(Duration::from_secs(1)).await;
    "the slow response"
}

/// Streams events, of which there are none. Without `take_until` the server would wait forever.
async fn events(
    State(shutdown): State<Shutdown>,
) -> Sse<impl Stream<Item = Result<Event, Infallible>>> {
    Sse::new(stream::pending().take_until(shutdown.stopped()))
}

/// Opens the event stream, and then makes the slow request that triggers the shutdown.
async fn run_clients(url: String) -> reqwest::Result<()> {
    let client = reqwest::Client::builder().no_proxy().build()?;
    let events = client.get(format!("{url}/events")).send().await?;

    let response = client.get(format!("{url}/slow")).send().await?;
    println!("one client received {}", response.text().await?);

    events.text().await?;
    println!("the other client saw its event stream end");
    Ok(())
}
