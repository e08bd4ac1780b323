//! Runs the crawler and the tutorial's steps as processes, against sites on loopback.

mod crawler;
mod tutorial;

use std::process::Command;
use std::time::Duration;

use axum::http::StatusCode;
use sample_site::{LATENCY, Site};
use test_support::Process;

async fn sample_site() -> Site {
    Site::start(0, LATENCY).await.unwrap()
}

fn start(program: &str, arguments: &[&str]) -> Process {
    Process::spawn(Command::new(program).args(arguments))
}

/// Counts the requests that arrived during the ban, apart from those already on their way.
fn requests_during_the_ban(site: &Site) -> usize {
    let mut refused = site.requests();
    refused.retain(|request| request.status == StatusCode::TOO_MANY_REQUESTS);
    let began = refused.first().expect("there was no ban").arrived;
    // On a busy machine, the crawler may need this long to read the first refusal.
    let noticed = began + Duration::from_millis(400);
    refused.iter().filter(|request| request.arrived > noticed).count()
}
