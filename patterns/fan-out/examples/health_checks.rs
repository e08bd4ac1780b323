//! Checks the health of several services concurrently, in rounds that never overlap.
//!
//! `cargo run -p fan-out --example health_checks -- http://localhost:8080/health ...`
//!
//! This checks the given URLs every 30 seconds. Without URLs it runs three rounds against built-in
//! services: one is healthy, one returns an error, and one never responds. The last one makes each
//! round take longer than the period, so the next round starts late.

use std::env;
use std::error::Error;
use std::future::pending;
use std::time::Duration;

use fan_out::fan_out;
use reqwest::{Client, Url};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval};

const CONCURRENCY: usize = 100;
const PERIOD: Duration = Duration::from_secs(30);
const TIMEOUT: Duration = Duration::from_secs(5);

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let parse = |url: String| url.parse().map_err(|error| format!("{url}: {error}"));
    let services: Vec<Url> = env::args().skip(1).map(parse).collect::<Result<_, _>>()?;
    if services.is_empty() {
        return demo().await;
    }

    let client = Client::builder().timeout(TIMEOUT).no_proxy().build()?;
    let mut ticks = ticks_every(PERIOD);
    loop {
        ticks.tick().await;
        check_all(&client, &services).await;
    }
}

/// Prints and returns whether each service is healthy.
async fn check_all(client: &Client, services: &[Url]) -> Vec<bool> {
    let health = fan_out(services, CONCURRENCY, |service| is_healthy(client, service)).await;

    for (service, &healthy) in services.iter().zip(&health) {
        println!("{service} is {}", if healthy { "healthy" } else { "unhealthy" });
    }
    health
}

async fn is_healthy(client: &Client, service: &Url) -> bool {
    let response = client.get(service.clone()).send().await;
    response.is_ok_and(|response| response.status().is_success())
}

/// Returns a timer that does not try to catch up after a slow round.
fn ticks_every(period: Duration) -> Interval {
    let mut ticks = interval(period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}

async fn demo() -> Result<(), Box<dyn Error>> {
    let services = [
        start_service(Some("200 OK")).await?,
        start_service(Some("500 Internal Server Error")).await?,
        start_service(None).await?,
    ];
    let client = Client::builder().timeout(Duration::from_millis(300)).no_proxy().build()?;

    let start = Instant::now();
    let mut ticks = ticks_every(Duration::from_millis(200));
    for _ in 0..3 {
        ticks.tick().await;
        println!("after {:.1} s:", start.elapsed().as_secs_f64());
        let health = check_all(&client, &services).await;
        assert_eq!(health, [true, false, false]);
    }
    Ok(())
}

/// Starts a service on loopback that always responds with `status`, or never if that is `None`.
async fn start_service(status: Option<&'static str>) -> Result<Url, Box<dyn Error>> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}/", listener.local_addr()?).parse()?;

    tokio::spawn(async move {
        while let Ok((mut connection, _)) = listener.accept().await {
            let _ = connection.read(&mut [0; 1024]).await;
            let Some(status) = status else { return pending::<()>().await };
            let response =
                format!("HTTP/1.1 {status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
            let _ = connection.write_all(response.as_bytes()).await;
        }
    });
    Ok(url)
}
