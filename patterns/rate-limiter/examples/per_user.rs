//! A server that allows each user 5 requests per second, with a burst of 10.
//!
//! A user who sends more gets 429 and a `Retry-After` header. Other users are not affected.
//!
//! `cargo run -p rate-limiter --example per_user`

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::http::{StatusCode, header::RETRY_AFTER};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::{Router, routing::get};
use rate_limiter::{PerKey, Rate};
use reqwest::Client;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

/// Middleware that rejects a request if its user has no token left.
async fn limit(State(users): State<Arc<PerKey<String>>>, request: Request, next: Next) -> Response {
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

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let users = Arc::new(PerKey::new(Rate::per_second(5).with_burst(10)));
    let app = Router::new().route("/", get(|| async { "hello" }));
    let app = app.layer(from_fn_with_state(users, limit));

    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}/", listener.local_addr()?);
    tokio::spawn(async { axum::serve(listener, app).await });

    let ann = send_requests(&url, "ann", 100).await?;
    println!("ann: {} of 100 rejected, retry after {:?}", ann.rejected, ann.retry_after);
    assert!(ann.rejected > 50);

    let bob = send_requests(&url, "bob", 8).await?;
    println!("bob: {} of 8 rejected", bob.rejected);
    assert_eq!(bob.rejected, 0);

    #[expect(clippy::disallowed_methods, reason = "the server asked for this delay")]
    tokio::time::sleep(ann.retry_after).await;
    let ann = send_requests(&url, "ann", 1).await?;
    println!("ann, after waiting: {} of 1 rejected", ann.rejected);
    assert_eq!(ann.rejected, 0);
    Ok(())
}

#[derive(Default)]
struct Outcome {
    rejected: usize,
    retry_after: Duration,
}

/// Sends `count` requests at once.
async fn send_requests(url: &str, user: &str, count: usize) -> Result<Outcome, Box<dyn Error>> {
    let client = Client::builder().no_proxy().build()?;
    let mut requests = JoinSet::new();
    for _ in 0..count {
        requests.spawn(client.get(url).header("x-user", user).send());
    }

    let mut outcome = Outcome::default();
    for response in requests.join_all().await {
        let response = response?;
        if response.status() == StatusCode::TOO_MANY_REQUESTS {
            let seconds = response.headers()[RETRY_AFTER].to_str()?.parse()?;
            outcome.retry_after = Duration::from_secs(seconds);
            outcome.rejected += 1;
        }
    }
    Ok(outcome)
}
