//! How jobs are handed to workers. Most of these tests play the worker themselves.

use std::io::Write as _;
use std::net::TcpStream;

use reqwest::StatusCode;

use crate::harness::{FAKE_FILE, Program, TOKEN};
use crate::samples::{hash, noise};

#[tokio::test]
async fn a_silent_workers_job_goes_to_another_and_its_late_result_is_rejected() {
    let program = Program::start(0, "");
    program.upload(noise()).await;
    let late = program.take_job("any").await;
    // The first worker sends no heartbeats, so this waits until its lease has expired.
    let other = program.take_job("any").await;
    assert_eq!(late["hash"], other["hash"]);

    assert_eq!(program.report(&late, FAKE_FILE).await, StatusCode::GONE);
    assert!(program.files().await.is_empty());
    assert_eq!(program.report(&other, FAKE_FILE).await, StatusCode::OK);
    assert_eq!(program.report(&other, FAKE_FILE).await, StatusCode::GONE, "it counted twice");
}

/// With a growing delay between attempts, the later ones would time out.
#[tokio::test]
async fn damaged_results_are_rejected_and_the_job_is_repeated_at_once() {
    let program = Program::start(0, "");
    program.upload(noise()).await;
    for _ in 0..12 {
        let job = program.take_job("any").await;
        assert!(program.report(&job, b"not what it was...").await.is_server_error());
    }
    assert!(program.files().await.is_empty());
}

#[tokio::test]
async fn results_for_a_removed_picture_are_rejected() {
    let program = Program::start(0, "");
    let picture = noise();
    program.upload(picture.clone()).await;
    let job = program.take_job("any").await;
    assert_eq!(program.post(&format!("remove/{}", hash(&picture))).await, StatusCode::OK);

    assert_eq!(program.report(&job, FAKE_FILE).await, StatusCode::GONE);
    assert!(program.files().await.is_empty());
}

#[tokio::test]
async fn the_urgent_worker_gets_only_new_pictures_in_an_order_that_survives_a_kill() {
    let mut program = Program::start(0, "");
    program.upload(noise()).await;
    let job = program.take_job("urgent").await;
    assert_eq!(program.report(&job, FAKE_FILE).await, StatusCode::OK);

    // The first picture's AVIF is now the oldest job.
    let pictures = [noise(), noise(), noise()];
    for picture in &pictures {
        program.upload(picture.clone()).await;
    }
    program.restart();
    for picture in &pictures {
        assert_eq!(program.take_job("urgent").await["hash"], hash(picture));
    }
    assert_eq!(program.take_job("any").await["step"], "Avif");
}

#[tokio::test]
async fn sigterm_stops_the_program_and_a_running_job_is_repeated_after_a_restart() {
    let mut program = Program::start(0, "");
    program.upload(noise()).await;
    let job = program.take_job("any").await;
    program.process().signal("TERM");
    assert!(program.process().exit_status().success());

    program.restart();
    assert_eq!(program.take_job("any").await["hash"], job["hash"]);
}

#[tokio::test]
async fn a_client_that_disconnects_leaves_no_picture_without_a_job() {
    let program = Program::start(1, "");

    // Each client sends a whole upload and disconnects at once, which races with the handler.
    for _ in 0..8 {
        let picture = noise();
        let head = format!(
            "PUT /photo.jpg HTTP/1.1\r\nhost: 127.0.0.1\r\nauthorization: Bearer {TOKEN}\r\n\
             content-length: {}\r\n\r\n",
            picture.len()
        );
        let mut client = TcpStream::connect(("127.0.0.1", program.port)).unwrap();
        client.write_all(&[head.as_bytes(), &picture].concat()).unwrap();
    }

    // The heading only says "converted" when no picture is unfinished.
    program.convert("last.jpg", noise()).await;
    program.wait_for("", " converted</h1>").await;
}
