//! Three local services, each of which works for 100 ms and then calls the next. A deadline of 2
//! seconds is enough. With 250 ms, the third service sees that it cannot finish and does not start.
//!
//! `cargo run -p deadline --example three_services`

use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::{Router, routing::get};
use deadline::Deadline;
use reqwest::Client;
use tokio::net::TcpListener;

const WORK: Duration = Duration::from_millis(100);

struct Service {
    name: &'static str,
    client: Client,
    next: Option<String>,
}

async fn handle(
    State(service): State<Arc<Service>>,
    headers: HeaderMap,
) -> Result<String, StatusCode> {
    let mut deadline = Deadline::after(Duration::from_secs(5));
    if let Some(header) = headers.get("grpc-timeout") {
        let requested = Deadline::from_header(header).map_err(|_| StatusCode::BAD_REQUEST)?;
        deadline = deadline.min(requested);
    }

    println!("  {} has {} ms", service.name, deadline.remaining().as_millis());
    if deadline.remaining() < WORK {
        return Err(StatusCode::GATEWAY_TIMEOUT);
    }

    #[expect(clippy::disallowed_methods, reason = "simulates work")]
    tokio::time::sleep(WORK).await;
    match &service.next {
        Some(url) => fetch(&service.client, url, deadline).await,
        None => Ok("3 in stock".into()),
    }
}

async fn fetch(client: &Client, url: &str, deadline: Deadline) -> Result<String, StatusCode> {
    let request = client.get(url).header("grpc-timeout", deadline.to_header());
    let response = deadline.run(async { request.send().await?.error_for_status()?.text().await });
    match response.await {
        Ok(Ok(text)) => Ok(text),
        Ok(Err(error)) => Err(error.status().unwrap_or(StatusCode::BAD_GATEWAY)),
        Err(_) => Err(StatusCode::GATEWAY_TIMEOUT),
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let client = Client::builder().no_proxy().build()?;
    let mut next = None;
    for name in ["stock", "shop", "front"] {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let url = format!("http://{}", listener.local_addr()?);
        let service = Service { name, client: client.clone(), next };
        next = Some(url);
        let app = Router::new().route("/", get(handle)).with_state(Arc::new(service));
        tokio::spawn(async { axum::serve(listener, app).await });
    }

    let front = next.expect("three services were started");
    for (timeout, in_time) in [(2_000, true), (250, false)] {
        println!("with a deadline of {timeout} ms:");
        let start = Instant::now();
        let response =
            fetch(&client, &front, Deadline::after(Duration::from_millis(timeout))).await;
        println!("  {response:?} after {} ms", start.elapsed().as_millis());
        assert_eq!(response.is_ok(), in_time);
    }
    Ok(())
}
