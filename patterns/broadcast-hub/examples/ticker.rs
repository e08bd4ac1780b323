//! Prices as server-sent events. A client that reconnects first gets the prices that it missed.
//!
//! `cargo run -p broadcast-hub --example ticker` runs a demo. Add `-- serve` to use a browser.
//!
//! To use it in your own project, copy this file to `src/main.rs`. It includes `ticker.html`, so
//! copy that too, and add these crates:
//!
//! ```sh
//! cp ../concurrency-cookbook/patterns/broadcast-hub/examples/ticker.html src/
//! cargo add broadcast-hub --path ../concurrency-cookbook/patterns/broadcast-hub
//! cargo add shutdown --path ../concurrency-cookbook/patterns/more/shutdown
//! cargo add tokio -F full
//! cargo add axum@0.8
//! cargo add futures-util
//! cargo add parking_lot
//! cargo add reqwest
//! cargo add socket2 -F all
//! ```

use std::collections::VecDeque;
use std::convert::Infallible;
use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::sse::{Event, Sse};
use axum::response::{Html, IntoResponse};
use axum::serve::ListenerExt;
use axum::{Router, routing::get};
use broadcast_hub::{Hub, Received, Subscriber};
use futures_util::{StreamExt, stream};
use parking_lot::Mutex;
use shutdown::{Shutdown, signal};
use socket2::{SockRef, TcpKeepalive};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::interval;

const USAGE: &str = "usage: ticker [serve]";
const HISTORY_LENGTH: usize = 1_000;
/// How many prices a connected client can fall behind before it has to reconnect.
const HUB_CAPACITY: usize = 100;
/// On Linux, a client that is cut off or reads nothing for this long is disconnected.
const MAX_SILENCE: Duration = Duration::from_secs(30);
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy)]
struct Price {
    id: u64,
    value: f64,
}

/// Publishes prices with consecutive IDs, starting at 1.
pub(crate) struct Ticker {
    hub: Hub<Price>,
    /// Recent prices, for clients that reconnect. Publishing and subscribing both hold this lock,
    /// so a client gets each price either from the history or from the hub, and never from both.
    history: Mutex<VecDeque<Price>>,
    shutdown: Shutdown,
}

impl Ticker {
    pub(crate) fn new() -> Self {
        Self { hub: Hub::new(HUB_CAPACITY), history: Mutex::default(), shutdown: Shutdown::new() }
    }

    pub(crate) fn publish(&self, value: f64) {
        let mut history = self.history.lock();
        let id = history.back().map_or(1, |last| last.id + 1);
        if history.len() == HISTORY_LENGTH {
            history.pop_front();
        }
        history.push_back(Price { id, value });
        self.hub.publish(Price { id, value });
    }

    /// Sends every client its remaining prices, and stops the server.
    pub(crate) async fn stop(&self) -> Result<(), String> {
        // The server waits for its streams, which only end when the hub is closed.
        self.hub.close();
        let unfinished = self.shutdown.finish(SHUTDOWN_TIMEOUT).await;
        if unfinished.is_empty() { Ok(()) } else { Err(format!("still running: {unfinished:?}")) }
    }

    /// Returns the stored prices after `last_id`, and a subscriber for those that follow.
    fn resume(&self, last_id: u64) -> (Vec<Price>, Subscriber<Price>) {
        let history = self.history.lock();
        let backlog = history.iter().filter(|price| price.id > last_id).copied().collect();
        (backlog, self.hub.subscribe())
    }
}

fn router(ticker: Arc<Ticker>) -> Router {
    let page = Html(include_str!("ticker.html"));
    Router::new().route("/", get(page)).route("/prices", get(prices)).with_state(ticker)
}

/// Streams the prices after the `Last-Event-ID` that a browser sends when it reconnects.
async fn prices(State(ticker): State<Arc<Ticker>>, headers: HeaderMap) -> impl IntoResponse {
    let last_id = headers.get("last-event-id").and_then(|id| id.to_str().ok()?.parse().ok());
    let (backlog, subscriber) = ticker.resume(last_id.unwrap_or(0));

    let live = stream::unfold(subscriber, async |mut subscriber| {
        let Received { missed, message } = subscriber.recv().await?;
        // End the stream at a gap. The client reconnects and catches up from the history.
        (missed == 0).then_some((message, subscriber))
    });
    let events = stream::iter(backlog).chain(live).map(|price| {
        let event = Event::default().id(price.id.to_string()).data(format!("{:.2}", price.value));
        Ok::<_, Infallible>(event)
    });
    Sse::new(events)
}

#[tokio::main]
async fn main() -> ExitCode {
    let Err(error) = run().await else { return ExitCode::SUCCESS };
    eprintln!("error: {error}");
    ExitCode::FAILURE
}

async fn run() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<_> = std::env::args_os().skip(1).collect();
    if arguments == ["--help"] || arguments == ["-h"] {
        println!("{USAGE}");
        return Ok(());
    }
    if !arguments.is_empty() && arguments != ["serve"] {
        return Err(format!("wrong arguments\n\n{USAGE}").into());
    }

    let ticker = Arc::new(Ticker::new());
    let url = format!("http://{}", start_server(&ticker).await?);
    if arguments.is_empty() {
        demo(&url, &ticker).await?;
    } else {
        ticker.shutdown.stop_on(signal());
        println!("Serving {url} until Ctrl-C");
        let mut every_second = interval(Duration::from_secs(1));
        for second in 0.. {
            let Some(_) = ticker.shutdown.run(every_second.tick()).await else { break };
            ticker.publish(100.0 + f64::from(second).sin());
        }
    }
    Ok(ticker.stop().await?)
}

/// Serves the prices on a free local port, and returns its address.
pub(crate) async fn start_server(ticker: &Arc<Ticker>) -> io::Result<SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    let listener = listener.tap_io(|connection| _ = watch_for_silence(connection));

    let server = axum::serve(listener, router(Arc::clone(ticker)));
    let server = server.with_graceful_shutdown(ticker.shutdown.stopped());
    ticker.shutdown.spawn("the server", server.into_future());
    Ok(address)
}

/// Makes the connection fail if the client's machine vanishes. Otherwise its subscriber stays
/// forever while there is nothing to send, and for a quarter of an hour if there is.
fn watch_for_silence(connection: &TcpStream) -> io::Result<()> {
    let socket = SockRef::from(connection);
    #[cfg(target_os = "linux")]
    socket.set_tcp_user_timeout(Some(MAX_SILENCE))?;
    // An idle connection gets several probes, so that losing one does not end it.
    let keepalive = TcpKeepalive::new().with_time(MAX_SILENCE / 2).with_interval(MAX_SILENCE / 10);
    socket.set_tcp_keepalive(&keepalive)
}

/// A client receives two prices, is away for the next three, and reconnects.
async fn demo(url: &str, ticker: &Ticker) -> Result<(), Box<dyn Error>> {
    let client = reqwest::Client::builder().no_proxy().build()?;
    let request = || client.get(format!("{url}/prices"));
    println!("A server streams numbered prices, and keeps the last {HISTORY_LENGTH} in a history.");

    println!("\nA client connects. The server then publishes prices 1 and 2.");
    let mut response = request().send().await?;
    ticker.publish(1.07);
    ticker.publish(1.08);
    let live = read_ids(&mut response, 2).await?;
    println!("  The client receives {live:?} live, through the hub.");

    println!("The client disconnects. The server publishes prices 3, 4 and 5 without it.");
    drop(response);
    for value in [1.09, 1.06, 1.05] {
        ticker.publish(value);
    }

    println!("The client reconnects, and says that the last price it saw was number 2.");
    let mut response = request().header("Last-Event-ID", 2).send().await?;
    let missed = read_ids(&mut response, 3).await?;
    println!("  The client receives {missed:?} from the history.");

    assert_eq!([live, missed].concat(), [1, 2, 3, 4, 5]);
    println!("\nThe client got every price once and in order, although it was away for three.");
    Ok(())
}

/// Returns the IDs of the first `count` events, or of fewer if the stream ends.
pub(crate) async fn read_ids(
    response: &mut reqwest::Response,
    count: usize,
) -> reqwest::Result<Vec<u64>> {
    let mut text = String::new();
    // An empty line ends each event.
    while text.matches("\n\n").count() < count {
        let Some(chunk) = response.chunk().await? else { break };
        text += &String::from_utf8_lossy(&chunk);
    }

    let ids = text.lines().filter_map(|line| line.strip_prefix("id: ")?.parse().ok());
    Ok(ids.take(count).collect())
}
