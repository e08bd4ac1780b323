//! A rate limit per user and a circuit breaker, as tower layers in an axum service.
//!
//! `main` passes requests straight to the service, on a paused clock. A real program would hand
//! `app()` to `axum::serve`.
//!
//! `cargo run -p rate-limiter --example layers`
//!
//! In your own project, it needs these crates:
//!
//! ```sh
//! cargo add rate-limiter --path ../concurrency-cookbook/patterns/rate-limiter
//! cargo add circuit-breaker --path ../concurrency-cookbook/patterns/more/circuit-breaker
//! cargo add tokio -F full,test-util
//! cargo add axum@0.8
//! cargo add tower -F util
//! ```

use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{StatusCode, header::RETRY_AFTER};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use circuit_breaker::{CallError, CircuitBreaker, Policy};
use rate_limiter::{PerKey, Rate};
use tokio::time::advance;
use tower::ServiceExt as _;

const BURST: u32 = 3;

fn app() -> Router {
    let users = PerKey::new(Rate::per_minute(40).with_burst(BURST));
    // This service has few users, and by default a failure rate needs 20 calls in ten seconds.
    let policy = Policy { window: Duration::from_mins(1), min_calls: 10, ..Policy::default() };
    let breaker = CircuitBreaker::new(policy);

    // The last layer sees a request first. If the breaker saw the limiter's quick rejections, it
    // would count them as successes.
    Router::new()
        .route("/ok", get(async || "hello"))
        .route("/fails", get(async || StatusCode::INTERNAL_SERVER_ERROR))
        .route_layer(from_fn_with_state(breaker, break_circuit))
        .route_layer(from_fn_with_state(users, limit_rate))
}

/// Responds with 429 if the user has no token left.
async fn limit_rate(State(users): State<PerKey<String>>, request: Request, next: Next) -> Response {
    // A real server would take the user from its authentication, not from a header.
    let Some(user) = request.headers().get("x-user").and_then(|name| name.to_str().ok()) else {
        return (StatusCode::UNAUTHORIZED, "the x-user header is missing").into_response();
    };

    match users.try_acquire(user.to_owned()) {
        Ok(()) => next.run(request).await,
        Err(error) => {
            // The header holds whole seconds. Rounding down would invite a retry that is too early.
            let seconds = error.retry_after.as_secs_f64().ceil();
            (StatusCode::TOO_MANY_REQUESTS, [(RETRY_AFTER, seconds.to_string())]).into_response()
        }
    }
}

/// Responds with 503 while the handlers keep failing. They all depend on the same backend.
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

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn main() {
    let app = app();
    let send = async |user: &str, path: &str| {
        let request = Request::get(path).header("x-user", user).body(Body::empty()).unwrap();
        let Ok(response) = app.clone().oneshot(request).await;
        println!("  {user}: GET {path}: {}", response.status());
        response
    };

    println!("Ann exceeds her limit, which does not affect Bob.");
    for _ in 0..BURST {
        assert_eq!(send("ann", "/ok").await.status(), 200);
    }
    let rejected = send("ann", "/ok").await;
    assert_eq!(rejected.status(), 429);
    assert_eq!(rejected.headers()[RETRY_AFTER], "2");
    assert_eq!(send("bob", "/ok").await.status(), 200);

    println!("She waits for the two seconds that Retry-After asked for.");
    advance(Duration::from_secs(2)).await;
    assert_eq!(send("ann", "/ok").await.status(), 200);

    println!("Five failures after five successes open the circuit for all users.");
    for _ in 0..5 {
        advance(Duration::from_secs(2)).await;
        assert_eq!(send("ann", "/fails").await.status(), 500);
    }
    assert_eq!(send("bob", "/ok").await.status(), 503);

    println!("After the cooldown, a successful request closes it again.");
    advance(Policy::default().cooldown).await;
    assert_eq!(send("bob", "/ok").await.status(), 200);
    assert_eq!(send("ann", "/ok").await.status(), 200);
}
