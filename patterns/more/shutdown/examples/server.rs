//! A server receives SIGTERM while one client waits for a slow response and another listens to an
//! event stream. The response and its event are delivered, the stream ends, and the process exits
//! long before its timeout.
//!
//! `cargo run -p shutdown --example server`

use std::convert::Infallible;
use std::error::Error;
use std::process::{self, Command};
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use axum::response::sse::{Event, Sse};
use axum::routing::get;
use broadcast_hub::Hub;
use futures_util::{Stream, stream};
use shutdown::{Shutdown, signal};
use tokio::net::TcpListener;
use tokio::sync::oneshot;

const TIMEOUT: Duration = Duration::from_secs(10);

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let hub = Hub::new(16);
    let requests = Shutdown::new();
    let app = Router::new()
        .route("/slow", get(slow))
        .route("/events", get(events))
        .layer(from_fn_with_state(requests.clone(), track))
        .with_state(hub.clone());

    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}", listener.local_addr()?);
    let serve = axum::serve(listener, app).with_graceful_shutdown(requests.stopped());
    let server = Shutdown::new();
    server.spawn("server", serve.into_future());
    let clients = tokio::spawn(run_clients(url));

    signal().await;
    let start = Instant::now();
    let mut unfinished = requests.finish(TIMEOUT).await;
    // Any earlier, the last events would be lost. Any later, the server would wait for its streams.
    hub.close();
    unfinished.extend(server.finish(TIMEOUT).await);
    println!("shut down in {:.1?}, unfinished tasks: {unfinished:?}", start.elapsed());

    clients.await??;
    // Returning from `main` would wait for any thread that an unfinished task is blocking.
    process::exit(i32::from(!unfinished.is_empty()))
}

/// Runs a handler as a task of `requests`. The task does not wait for a streamed response to end.
async fn track(
    State(requests): State<Shutdown>,
    request: Request,
    next: Next,
) -> Result<Response, StatusCode> {
    let (reply, response) = oneshot::channel();
    let admission = requests.clone();
    requests.spawn(request.uri().to_string(), async move {
        // Checking before `spawn` could admit a request after `finish` has found none running.
        if !admission.is_stopping() {
            let _ = reply.send(next.run(request).await);
        }
    });
    response.await.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)
}

/// Takes a second to respond. The process receives SIGTERM in the meantime.
async fn slow(State(hub): State<Hub<&'static str>>) -> &'static str {
    let kill = Command::new("sh").args(["-c", &format!("kill -TERM {}", process::id())]).status();
    assert!(kill.is_ok_and(|status| status.success()), "this example needs Unix");

    tokio::time::sleep(Duration::from_secs(1)).await;
    hub.publish("the slow request is done");
    "the slow response"
}

/// Streams the hub's events until it is closed.
async fn events(
    State(hub): State<Hub<&'static str>>,
) -> Sse<impl Stream<Item = Result<Event, Infallible>>> {
    Sse::new(stream::unfold(hub.subscribe(), |mut subscriber| async move {
        let received = subscriber.recv().await?;
        Some((Ok(Event::default().data(received.message)), subscriber))
    }))
}

/// Opens the event stream, and then makes the slow request that triggers the shutdown.
async fn run_clients(url: String) -> reqwest::Result<()> {
    let client = reqwest::Client::builder().no_proxy().build()?;
    let events = client.get(format!("{url}/events")).send().await?;

    let response = client.get(format!("{url}/slow")).send().await?;
    println!("one client received {}", response.text().await?);

    assert_eq!(events.text().await?, "data: the slow request is done\n\n");
    println!("the other client received the last event, and saw its stream end");
    Ok(())
}
