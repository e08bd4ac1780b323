//! Leases, backpressure and shutdown. Some tests play the worker, to control when it reports.

use std::fs;
use std::time::Duration;

use reqwest::{Method, StatusCode};
use test_support::sleep;

use crate::harness::{Program, gray};

/// Waits for a job, and returns its ticket.
async fn take_job(program: &Program) -> String {
    for _ in 0..8 {
        let response = program.request(Method::POST, "v2/jobs").send().await.unwrap();
        if let Some(ticket) = response.headers().get("ticket") {
            return ticket.to_str().unwrap().to_owned();
        }
    }
    panic!("there is no job");
}

async fn report(program: &Program, ticket: &str, content: &[u8]) -> StatusCode {
    let report: Result<_, String> = Ok(vec![(16_u16, content)]);
    let request = program.request(Method::POST, &format!("v2/report/{ticket}"));
    request.body(borsh::to_vec(&report).unwrap()).send().await.unwrap().status()
}

#[tokio::test]
async fn a_silent_workers_job_goes_to_another_and_its_late_report_is_refused() {
    let program = Program::start("--threads 0");
    let id = program.upload(gray(0)).await;
    let silent = take_job(&program).await;
    // This waits until the first lease has expired.
    let other = take_job(&program).await;

    assert_eq!(report(&program, &silent, b"late").await, StatusCode::GONE);
    assert_eq!(report(&program, &other, b"in time").await, StatusCode::OK);
    assert_eq!(report(&program, &other, b"twice").await, StatusCode::GONE);
    assert_eq!(program.files(&id).await, [b"in time"]);
}

#[tokio::test]
async fn a_worker_that_cannot_report_keeps_its_leases_and_stops_fetching() {
    let mut program = Program::start("--threads 1");
    let files = program.store().join("files");
    fs::remove_dir(&files).unwrap();
    let mut ids = Vec::new();
    for shade in 0..10 {
        ids.push(program.upload(gray(shade)).await);
    }

    // One picture is being reported. Each earlier stage holds two, which need their heartbeats.
    let standstill = "5 in the queue, 5 leased";
    program.wait_for_page(standstill).await;
    sleep(Duration::from_secs(13)).await;
    assert!(program.page().await.contains(standstill));
    assert!(!program.process().take_lines().concat().contains("gone silent"));

    fs::create_dir(&files).unwrap();
    for id in &ids {
        program.files(id).await;
    }
}

#[tokio::test]
async fn uploads_are_refused_while_the_backlog_is_full() {
    let program = Program::start("--threads 0 --max-backlog 2");
    program.upload(gray(0)).await;
    program.upload(gray(1)).await;
    let refused = program.upload_request(gray(2)).send().await.unwrap();
    assert_eq!(refused.status(), StatusCode::TOO_MANY_REQUESTS);

    assert_eq!(report(&program, &take_job(&program).await, b"").await, StatusCode::OK);
    program.upload(gray(2)).await;
}

#[tokio::test]
async fn a_picture_whose_every_attempt_fails_is_given_up() {
    let program = Program::start("--threads 0");
    let id = program.upload(gray(0)).await;
    fs::remove_file(program.store().join("originals").join(&id)).unwrap();
    for _ in 0..10 {
        let response = program.request(Method::POST, "v2/jobs").send().await.unwrap();
        assert_eq!(response.status(), StatusCode::SERVICE_UNAVAILABLE);
    }
    program.wait_for_page("1 given up").await;
    assert_eq!(program.status(&id).await["state"], "failed");
}

/// There are more restarts than a job has attempts.
#[tokio::test]
async fn sigterm_gives_a_leased_job_back_without_using_up_an_attempt() {
    let mut program = Program::start("--threads 0");
    let id = program.upload(gray(0)).await;
    for _ in 0..11 {
        take_job(&program).await;
        program.process().signal("TERM");
        assert!(program.process().exit_status().success());
        program.restart();
    }

    let mut worker = program.spawn_worker();
    program.files(&id).await;
    worker.signal("TERM");
    assert!(worker.exit_status().success());
}
