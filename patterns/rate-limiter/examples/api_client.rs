//! Sends 80 requests to a local server that allows 50 per second and rejects the rest with 429.
//!
//! With a limit of 40 per second, no request is rejected. Without a limit, many are.
//!
//! `cargo run -p rate-limiter --example api_client`

use std::error::Error;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use axum::{Router, http::StatusCode, routing::get};
use rate_limiter::{Rate, RateLimiter};
use reqwest::Client;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

const SECOND: Duration = Duration::from_secs(1);
const REQUESTS: usize = 80;
/// The number of requests per second that the server accepts.
const SERVER_LIMIT: usize = 50;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}/", listener.local_addr()?);
    let app = Router::new().route("/", get(respond));
    tokio::spawn(async { axum::serve(listener, app).await });

    let start = Instant::now();
    // The default burst of 1 spaces the requests evenly.
    let limiter = RateLimiter::new(Rate::per_second(40));
    let rejected = send_requests(&url, Some(limiter)).await?;
    println!("40 per second: {rejected} of {REQUESTS} rejected, in {:.1?}", start.elapsed());
    assert_eq!(rejected, 0);

    let rejected = send_requests(&url, None).await?;
    println!("without a limit: {rejected} of {REQUESTS} rejected");
    assert!(rejected >= REQUESTS - SERVER_LIMIT);
    Ok(())
}

/// Sends all requests, and returns how many were rejected.
async fn send_requests(url: &str, limiter: Option<RateLimiter>) -> reqwest::Result<usize> {
    let client = Client::builder().no_proxy().build()?;
    let mut requests = JoinSet::new();
    for _ in 0..REQUESTS {
        if let Some(limiter) = &limiter {
            limiter.acquire().await;
        }
        requests.spawn(client.get(url).send());
    }

    let mut rejected = 0;
    for response in requests.join_all().await {
        if response?.status() == StatusCode::TOO_MANY_REQUESTS {
            rejected += 1;
        }
    }
    Ok(rejected)
}

/// Accepts a request unless `SERVER_LIMIT` were accepted within the last second.
async fn respond() -> StatusCode {
    static ACCEPTED: Mutex<Vec<Instant>> = Mutex::new(Vec::new());

    let mut accepted = ACCEPTED.lock().unwrap();
    accepted.retain(|time| time.elapsed() < SECOND);
    if accepted.len() == SERVER_LIMIT {
        return StatusCode::TOO_MANY_REQUESTS;
    }
    accepted.push(Instant::now());
    StatusCode::OK
}
