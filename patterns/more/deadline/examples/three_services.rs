//! Three local services, each of which works for 100 ms and then calls the next. A deadline of 2
//! seconds is enough. With 250 ms, the third service sees that it cannot finish and does not start.
//!
//! `cargo run -p deadline --example three_services`

use std::error::Error;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::{Router, routing::get};
use deadline::Deadline;
use reqwest::Client;
use tokio::net::TcpListener;

const WORK: Duration = Duration::from_millis(100);
/// No request may take longer than this, whatever deadline its caller asks for.
const MAX_TIMEOUT: Duration = Duration::from_secs(5);

struct Service {
    name: &'static str,
    client: Client,
    /// The URL of the service that this one calls, if any.
    next: Option<String>,
}

async fn handle(
    State(service): State<Arc<Service>>,
    headers: HeaderMap,
) -> Result<String, StatusCode> {
    let mut deadline = Deadline::after(MAX_TIMEOUT);
    if let Some(header) = headers.get("grpc-timeout") {
        let requested = Deadline::from_header(header).map_err(|_| StatusCode::BAD_REQUEST)?;
        deadline = deadline.min(requested);
    }

    println!("  {} has {} ms", service.name, deadline.remaining().as_millis());
    if deadline.remaining() < WORK {
        return Err(StatusCode::GATEWAY_TIMEOUT);
    }

    tokio::time::sleep(WORK).await;
    match &service.next {
        Some(url) => fetch(&service.client, url, deadline).await,
        None => Ok("3 in stock".into()),
    }
}

/// Requests `url` within `deadline`, and passes the remaining time on in a header.
async fn fetch(client: &Client, url: &str, deadline: Deadline) -> Result<String, StatusCode> {
    let request = client.get(url).header("grpc-timeout", deadline.to_header());
    let read_body = async {
        let response = request.send().await?;
        response.error_for_status()?.text().await
    };

    match deadline.run(read_body).await {
        Ok(Ok(text)) => Ok(text),
        Ok(Err(error)) => Err(error.status().unwrap_or(StatusCode::BAD_GATEWAY)),
        Err(_) => Err(StatusCode::GATEWAY_TIMEOUT),
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let client = Client::builder().no_proxy().build()?;
    let stock = start(Service { name: "stock", client: client.clone(), next: None }).await?;
    let shop = start(Service { name: "shop", client: client.clone(), next: Some(stock) }).await?;
    let front = start(Service { name: "front", client: client.clone(), next: Some(shop) }).await?;

    let in_time = fetch_and_print(&client, &front, Duration::from_secs(2)).await;
    assert!(in_time.is_ok());

    let too_late = fetch_and_print(&client, &front, Duration::from_millis(250)).await;
    assert!(too_late.is_err());
    Ok(())
}

/// Serves `service` on a free local port, and returns its URL.
async fn start(service: Service) -> io::Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}", listener.local_addr()?);
    let app = Router::new().route("/", get(handle)).with_state(Arc::new(service));
    tokio::spawn(async { axum::serve(listener, app).await });
    Ok(url)
}

async fn fetch_and_print(
    client: &Client,
    url: &str,
    timeout: Duration,
) -> Result<String, StatusCode> {
    println!("with a deadline of {} ms:", timeout.as_millis());
    let started = Instant::now();
    let response = fetch(client, url, Deadline::after(timeout)).await;
    println!("  {response:?} after {} ms", started.elapsed().as_millis());
    response
}
