//! Runs the crawler and the tutorial's steps as processes, against sites on loopback.

mod crawler;
mod tutorial;

use std::process::Command;

use axum::http::StatusCode;
use sample_site::{LATENCY, Site};
use test_support::Process;

async fn sample_site() -> Site {
    Site::start(0, LATENCY).await.unwrap()
}

fn start(program: &str, arguments: &[&str]) -> Process {
    Process::spawn(Command::new(program).args(arguments))
}

/// Checks that no request was sent once the crawler knew of the ban.
///
/// A refused request keeps its slot until the limiter is paused. So only those that were already
/// on their way can be refused, and there are at most as many as a host has slots.
fn assert_ban_was_respected(site: &Site) {
    let mut refused = site.requests();
    refused.retain(|request| request.status == StatusCode::TOO_MANY_REQUESTS);
    assert!((1..=4).contains(&refused.len()), "{refused:?}");
}
