//! Requests a page every 10 ms from a local server that fails for one second. The breaker lets only
//! a handful of calls through during the outage, and all of them soon after it ends.
//!
//! `cargo run -p circuit-breaker --example flaky`

use std::error::Error;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use std::time::Duration;

use axum::http::StatusCode;
use axum::{Router, routing::get};
use circuit_breaker::{CircuitBreaker, Policy};
use reqwest::{Client, Response};
use tokio::net::TcpListener;
use tokio::time::interval;

static IS_DOWN: AtomicBool = AtomicBool::new(false);
static CALLS_WHILE_DOWN: AtomicU32 = AtomicU32::new(0);

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}/", listener.local_addr()?);
    let app = Router::new().route("/", get(async || page()));
    tokio::spawn(async { axum::serve(listener, app).await });

    let breaker = CircuitBreaker::new(Policy {
        failure_threshold: 5,
        call_timeout: Duration::from_secs(1),
        cooldown: Duration::from_millis(200),
    });
    let mut changes = breaker.subscribe();
    tokio::spawn(async move {
        while changes.changed().await.is_ok() {
            let state = *changes.borrow_and_update();
            println!("{state:?}");
        }
    });

    let client = Client::builder().no_proxy().build()?;
    let mut ticks = interval(Duration::from_millis(10));
    let mut succeeded = 0;
    let mut rejected = 0;
    for tick in 0..200 {
        ticks.tick().await;
        IS_DOWN.store((50..150).contains(&tick), SeqCst);
        match breaker.call(client.get(&url).send(), is_failure).await {
            Ok(result) if is_failure(&result) => {}
            Ok(_) => succeeded += 1,
            Err(_) => rejected += 1,
        }
    }

    let failed = CALLS_WHILE_DOWN.load(SeqCst);
    println!("{succeeded} calls succeeded, {rejected} were rejected, {failed} hit the outage");
    assert!(succeeded > 50 && rejected > 50 && failed < 20);
    Ok(())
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
