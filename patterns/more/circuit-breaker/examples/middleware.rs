//! Four recipes as axum middleware: metrics, a concurrency limit, a deadline and a circuit breaker.
//!
//! Each is an async function that `from_fn` turns into a tower layer. They cover a request until
//! its response starts, so a streamed body is neither limited nor timed. `main` starts the server
//! and sends it requests that trigger each layer.
//!
//! `cargo run -p circuit-breaker --example middleware`

use std::error::Error;
use std::future::pending;
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::Response;
use axum::routing::get;
use circuit_breaker::{CallError, CircuitBreaker, Policy};
use deadline::Deadline;
use futures_util::future::try_join_all;
use metrics::{Metrics, SECONDS};
use reqwest::Client;
use semaphore::Semaphore;
use tokio::net::TcpListener;

const MAX_CONCURRENT_REQUESTS: usize = 2;
/// Longer than the breaker's `call_timeout`, or the breaker would never count a hanging call.
const SERVER_TIMEOUT: Duration = Duration::from_secs(5);

fn app() -> Router {
    let metrics = Metrics::default();
    let limit = Semaphore::new(MAX_CONCURRENT_REQUESTS);
    let breaker = CircuitBreaker::new(Policy {
        // So that `main` can open it quickly: four requests are enough to judge the backend.
        min_calls: 4,
        call_timeout: Duration::from_secs(3),
        ..Policy::default()
    });

    // The last layer sees a request first. The breaker is innermost, so that neither overload nor
    // a client's short deadline counts as a failure of the handlers' backend. The price is that
    // only requests whose deadline is later than `call_timeout` can reveal a backend that hangs.
    Router::new()
        .route("/ok", get(async || "hello"))
        .route("/hangs", get(pending::<()>))
        .route("/fails", get(async || StatusCode::INTERNAL_SERVER_ERROR))
        .route_layer(from_fn_with_state(breaker, break_circuit))
        .route_layer(from_fn(enforce_deadline))
        .route_layer(from_fn_with_state(limit.clone(), limit_concurrency))
        .route_layer(from_fn_with_state(metrics.clone(), record_metrics))
        // Added after the layers, so that it still responds when the server is overloaded.
        .route("/metrics", get(async move || export_metrics(&metrics, &limit)))
}

async fn record_metrics(State(metrics): State<Metrics>, request: Request, next: Next) -> Response {
    let start = Instant::now();
    let response = next.run(request).await;

    metrics.counter("requests_total", &[("status", response.status().as_str())]).add(1);
    metrics.histogram("request_seconds", &[], &SECONDS).observe(start.elapsed().as_secs_f64());
    response
}

fn export_metrics(metrics: &Metrics, limit: &Semaphore) -> String {
    metrics.gauge("available_permits", &[]).set(limit.available_permits() as f64);
    metrics.text()
}

/// Responds with 503 instead of queueing when too many requests are running.
async fn limit_concurrency(
    State(limit): State<Semaphore>,
    request: Request,
    next: Next,
) -> Result<Response, StatusCode> {
    let _permit = limit.try_acquire().map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
    Ok(next.run(request).await)
}

/// Cancels the request at the client's deadline, or at the server's own if that is earlier.
async fn enforce_deadline(mut request: Request, next: Next) -> Result<Response, StatusCode> {
    let mut deadline = Deadline::after(SERVER_TIMEOUT);
    if let Some(header) = request.headers().get("grpc-timeout") {
        let requested = Deadline::from_header(header).map_err(|_| StatusCode::BAD_REQUEST)?;
        deadline = deadline.min(requested);
    }

    // A handler that calls other services takes `Extension<Deadline>` and passes it on.
    request.extensions_mut().insert(deadline);
    deadline.run(next.run(request)).await.map_err(|_| StatusCode::GATEWAY_TIMEOUT)
}

/// Stops running the handlers while they keep failing. They all depend on the same backend.
async fn break_circuit(
    State(breaker): State<CircuitBreaker>,
    request: Request,
    next: Next,
) -> Result<Response, StatusCode> {
    let is_failure = |response: &Response| response.status().is_server_error();
    breaker.call(next.run(request), is_failure).await.map_err(|error| match error {
        CallError::Open => StatusCode::SERVICE_UNAVAILABLE,
        CallError::TimedOut => StatusCode::GATEWAY_TIMEOUT,
    })
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let base = format!("http://{}", listener.local_addr()?);
    tokio::spawn(async { axum::serve(listener, app()).await });

    let client = Client::builder().no_proxy().build()?;
    let status_of = async |path: &str| {
        // In the `grpc-timeout` format, "1S" is one second.
        let request = client.get(format!("{base}{path}")).header("grpc-timeout", "1S");
        let status = request.send().await?.status();
        println!("  GET {path}: {status}");
        Ok::<_, reqwest::Error>(status.as_u16())
    };

    println!("Three requests at once: one is over the limit, and two reach their deadline.");
    let mut statuses = try_join_all(["/hangs"; 3].map(&status_of)).await?;
    statuses.sort_unstable();
    assert_eq!(statuses, [503, 504, 504]);

    println!("Three failures open the circuit.");
    assert_eq!(status_of("/ok").await?, 200);
    for _ in 0..3 {
        assert_eq!(status_of("/fails").await?, 500);
    }
    assert_eq!(status_of("/ok").await?, 503);

    let metrics = client.get(format!("{base}/metrics")).send().await?.text().await?;
    println!("\n{metrics}");
    Ok(())
}
