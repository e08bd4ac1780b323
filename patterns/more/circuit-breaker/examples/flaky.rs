//! Requests a page every 10 ms from a local server that fails for one second. The breaker lets only
//! a few calls through during the outage, and all of them soon after it ends.
//!
//! `cargo run -p circuit-breaker --example flaky`

use std::error::Error;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use std::time::Duration;

use axum::http::StatusCode;
use axum::{Router, routing::get};
use circuit_breaker::{CircuitBreaker, Policy, State};
use reqwest::{Client, Response};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::interval;

const TICK: Duration = Duration::from_millis(10);
const TICKS: u32 = 200;
/// The ticks during which the server is down.
const OUTAGE: Range<u32> = 50..150;

static IS_DOWN: AtomicBool = AtomicBool::new(false);
static CALLS_WHILE_DOWN: AtomicU32 = AtomicU32::new(0);

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}/", listener.local_addr()?);
    let app = Router::new().route("/", get(async || page()));
    tokio::spawn(async { axum::serve(listener, app).await });

    let breaker = CircuitBreaker::new(Policy {
        // These times are short so that the example ends soon.
        window: Duration::from_millis(200),
        min_calls: 5,
        cooldown: Duration::from_millis(200),
        ..Policy::default()
    });
    tokio::spawn(print_state_changes(breaker.subscribe()));

    let client = Client::builder().no_proxy().build()?;
    let mut ticks = interval(TICK);
    let mut succeeded = 0;
    let mut rejected = 0;
    for tick in 0..TICKS {
        ticks.tick().await;
        IS_DOWN.store(OUTAGE.contains(&tick), SeqCst);
        match breaker.call(client.get(&url).send(), is_failure).await {
            Ok(result) if is_failure(&result) => {}
            Ok(_) => succeeded += 1,
            Err(_) => rejected += 1,
        }
    }

    let failed = CALLS_WHILE_DOWN.load(SeqCst);
    println!("{succeeded} calls succeeded, {rejected} were rejected, {failed} hit the outage");
    assert!(succeeded > 50, "the circuit did not close after the outage");
    assert!(rejected > 50, "the circuit did not stay open during the outage");
    assert!(failed < 40, "too many calls reached the failing server");
    Ok(())
}

async fn print_state_changes(mut changes: watch::Receiver<State>) {
    while changes.changed().await.is_ok() {
        let state = *changes.borrow_and_update();
        println!("{state:?}");
    }
}

/// A 4xx response is the caller's mistake and says nothing about the server's health.
fn is_failure(result: &reqwest::Result<Response>) -> bool {
    match result {
        Ok(response) => response.status().is_server_error(),
        Err(_) => true,
    }
}

fn page() -> StatusCode {
    if IS_DOWN.load(SeqCst) {
        CALLS_WHILE_DOWN.fetch_add(1, SeqCst);
        return StatusCode::INTERNAL_SERVER_ERROR;
    }
    StatusCode::OK
}
