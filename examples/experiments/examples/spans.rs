//! A page that calls three services concurrently, with spans that show where the time goes.
//!
//! `cargo run -p experiments --example spans`

use std::time::Duration;

use fan_out::fan_out;
use tracing::{Instrument, info, info_span};
use tracing_subscriber::fmt::format::FmtSpan;

#[expect(clippy::disallowed_methods, reason = "the sleep simulates a slow service")]
async fn ask(service: &str) -> usize {
    tokio::time::sleep(Duration::from_millis(service.len() as u64 * 10)).await;
    info!("answered");
    service.len()
}

async fn page() -> usize {
    let services = ["stock", "prices", "recommendations"];
    let answers =
        fan_out(services, 2, |service| ask(service).instrument(info_span!("ask", service)));
    answers.await.into_iter().sum()
}

#[tokio::main]
async fn main() {
    tracing_subscriber::fmt().with_span_events(FmtSpan::CLOSE).with_target(false).init();
    let size = page().instrument(info_span!("page", user = 7)).await;
    assert_eq!(size, 26);
}
