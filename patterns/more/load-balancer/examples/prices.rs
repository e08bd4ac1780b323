//! Ten clients request prices from five local servers. One server fails and later recovers.
//!
//! `cargo run -p load-balancer --example prices`

use std::error::Error;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use axum::http::StatusCode;
use axum::{Router, routing::get};
use load_balancer::LoadBalancer;
use reqwest::Client;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

const SERVERS: usize = 5;
const CLIENTS: usize = 10;
const REQUESTS_PER_CLIENT: usize = 100;
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

static LAST_SERVER_IS_DOWN: AtomicBool = AtomicBool::new(false);

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let urls = start_servers().await?;
    let client = Client::builder().no_proxy().build()?;
    let check_client = client.clone();
    let balancer = LoadBalancer::new(urls, CHECK_INTERVAL, move |url| {
        let client = check_client.clone();
        async move { fetch(&client, &url).await.is_ok() }
    });

    let errors = run_clients("All servers are up", &client, &balancer).await;
    assert_eq!(errors, 0);

    LAST_SERVER_IS_DOWN.store(true, SeqCst);
    let errors = run_clients("One server is down", &client, &balancer).await;
    assert!(errors < 50, "round robin would have sent 200 requests to the failed server");

    LAST_SERVER_IS_DOWN.store(false, SeqCst);
    tokio::time::sleep(CHECK_INTERVAL * 3).await;
    let errors = run_clients("It has recovered  ", &client, &balancer).await;
    assert_eq!(errors, 0);
    Ok(())
}

/// Starts the servers on free ports, and returns their URLs.
async fn start_servers() -> io::Result<Vec<String>> {
    let mut urls = Vec::new();
    for number in 0..SERVERS {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        urls.push(format!("http://{}/", listener.local_addr()?));
        let router = Router::new().route("/", get(async move || respond(number)));
        tokio::spawn(async { axum::serve(listener, router).await });
    }
    Ok(urls)
}

/// Runs the clients, prints how their calls were spread, and returns the number of errors.
async fn run_clients(title: &str, client: &Client, balancer: &LoadBalancer<String>) -> usize {
    let mut clients = JoinSet::new();
    for _ in 0..CLIENTS {
        clients.spawn(send_requests(client.clone(), balancer.clone()));
    }

    let mut calls = [0; SERVERS];
    let mut errors = 0;
    for result in clients.join_all().await.into_iter().flatten() {
        match result {
            Ok(server) => calls[server] += 1,
            Err(_) => errors += 1,
        }
    }
    println!("{title}: responses per server {calls:?}, {errors} errors");
    errors
}

async fn send_requests(
    client: Client,
    balancer: LoadBalancer<String>,
) -> Vec<reqwest::Result<usize>> {
    let mut results = Vec::new();
    for _ in 0..REQUESTS_PER_CLIENT {
        let server = balancer.pick().expect("at most one server is down");
        let result = fetch(&client, &server).await;
        if result.is_err() {
            server.report_failure();
        }
        results.push(result);
    }
    results
}

/// Makes one request, and returns the number of the server that responded.
async fn fetch(client: &Client, url: &str) -> reqwest::Result<usize> {
    let response = client.get(url).send().await?.error_for_status()?;
    Ok(response.text().await?.parse().expect("servers respond with their number"))
}

fn respond(number: usize) -> Result<String, StatusCode> {
    if number == SERVERS - 1 && LAST_SERVER_IS_DOWN.load(SeqCst) {
        return Err(StatusCode::SERVICE_UNAVAILABLE);
    }
    Ok(number.to_string())
}
