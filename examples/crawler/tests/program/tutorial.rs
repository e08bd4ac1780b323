//! Each step does what the tutorial says, including the bug that the next step fixes.

use axum::http::StatusCode;
use sample_site::LATENCY;
use test_support::wait_until;

use crate::{assert_ban_was_respected, sample_site, start};

const TUTORIAL: &str = include_str!("../../../../docs/crawler.md");
/// The tutorial leaves this line out, because it only concerns this repository's lints.
const LINT: &str =
    "#![expect(clippy::disallowed_methods, reason = \"the limiter says how long to sleep\")]\n\n";

#[test]
fn all_rust_code_in_the_tutorial_is_taken_from_the_programs() {
    let steps = [
        include_str!("../../src/bin/step1.rs"),
        include_str!("../../src/bin/step2.rs"),
        include_str!("../../src/bin/step3.rs"),
        include_str!("../../src/bin/step4.rs"),
        include_str!("../../src/bin/step5.rs"),
    ];
    for step in steps {
        let step = step.replace(LINT, "");
        assert!(TUTORIAL.contains(&step), "the tutorial does not show this program:\n{step}");
    }
    assert_eq!(TUTORIAL.matches("```rust\n").count(), steps.len());
}

#[tokio::test]
async fn step_1_waits_for_each_page_before_it_asks_for_the_next() {
    let site = sample_site().await;
    let output = start(env!("CARGO_BIN_EXE_step1"), &[&site.url]).wait().await;

    assert!(output.last().unwrap().starts_with("4 pages in"), "{output:?}");
    assert!(site.requests().windows(2).all(|pair| pair[1].arrived - pair[0].arrived >= LATENCY));
}

#[tokio::test]
async fn step_2_asks_for_all_links_at_once_but_goes_no_deeper() {
    let latency = 5 * LATENCY;
    let site = sample_site::Site::start(0, latency).await.unwrap();
    let output = start(env!("CARGO_BIN_EXE_step2"), &[&site.url]).wait().await;

    assert!(output.last().unwrap().starts_with("4 pages in"), "{output:?}");
    let requests = site.requests();
    assert_eq!(requests.len(), 5);
    assert!(requests[4].arrived - requests[1].arrived < latency);
}

#[tokio::test]
async fn step_3_follows_links_but_loses_pages_to_the_ban() {
    let site = sample_site().await;
    let output = start(env!("CARGO_BIN_EXE_step3"), &[&site.url]).wait().await;

    let count = |status| site.requests().iter().filter(|request| request.status == status).count();
    let fetched = count(StatusCode::OK);
    assert!((6..60).contains(&fetched), "{output:?}");
    assert!(output.last().unwrap().starts_with(&format!("{fetched} fetched")), "{output:?}");
    assert!(count(StatusCode::TOO_MANY_REQUESTS) > 1);
}

#[tokio::test]
async fn step_4_fetches_every_page_and_respects_the_ban() {
    let site = sample_site().await;
    let output = start(env!("CARGO_BIN_EXE_step4"), &[&site.url]).wait().await;

    assert_eq!(output, ["61 fetched, 0 failed"]);
    assert_ban_was_respected(&site);
}

#[tokio::test]
async fn step_4_loses_its_results_when_it_is_stopped() {
    let site = sample_site().await;
    let mut step = start(env!("CARGO_BIN_EXE_step4"), &[&site.url]);
    wait_until("ten requests have arrived", async || site.requests().len() >= 10).await;
    step.signal("TERM");

    assert!(step.wait().await.is_empty());
}

#[tokio::test]
async fn step_5_reports_every_page_that_it_fetched_when_it_is_stopped() {
    let site = sample_site().await;
    let mut step = start(env!("CARGO_BIN_EXE_step5"), &[&site.url]);
    wait_until("ten requests have arrived", async || site.requests().len() >= 10).await;
    step.signal("TERM");
    let output = step.wait().await;

    let mut answered = site.requests();
    answered.retain(|request| request.status.is_success() || request.status.is_redirection());
    assert!(answered.len() < 61, "{output:?}");
    let report = format!("{} fetched, 0 failed, ", answered.len());
    assert!(output.concat().starts_with(&report), "{output:?}");
}
