//! Sends six requests through a limit of five per second.
//!
//! `cargo run -p rate-limiter --example burst`

use rate_limiter::{Rate, RateLimiter};
use std::sync::LazyLock;
use tokio::time::Instant;

const BURST: u32 = 3; // Try 1 to 5.

#[tokio::main]
async fn main() {
    let limiter = RateLimiter::new(Rate::per_second(5).with_burst(BURST));
    for request in 1..=6 {
        log(&format!("request {request}: asks for a token"));
        limiter.acquire().await;
        log(&format!("request {request}: is sent"));
    }
}

/// Prints an event, with the time since the first one.
fn log(event: &str) {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    println!("{:.1} s  {event}", START.elapsed().as_secs_f64());
}
