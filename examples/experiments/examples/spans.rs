//! A page that calls three services concurrently, with spans that show where the time goes.
//!
//! `cargo run -p experiments --example spans`

use std::time::Duration;

use fan_out::fan_out;
use tracing::{Instrument, Span, info, info_span};
use tracing_subscriber::fmt::format::FmtSpan;

#[expect(clippy::disallowed_methods, reason = "the sleep simulates a slow service")]
async fn ask(service: &str) -> usize {
    tokio::time::sleep(Duration::from_millis(service.len() as u64 * 10)).await;
    info!("answered");
    service.len()
}

async fn page() -> usize {
    let page = Span::current(); // A spawned task does not inherit the span.
    let answers = fan_out(["stock", "prices", "recommendations"], 2, move |service| {
        ask(service).instrument(info_span!(parent: &page, "ask", service))
    });
    answers.await.into_iter().flatten().sum()
}

#[tokio::main]
async fn main() {
    tracing_subscriber::fmt().with_span_events(FmtSpan::CLOSE).with_target(false).init();
    let size = page().instrument(info_span!("page", user = 7)).await;
    assert_eq!(size, 26);
}
