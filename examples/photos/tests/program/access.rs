//! Who can use the program and read its files, and which folders it accepts as a store.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use reqwest::StatusCode;

use crate::harness::{Program, gray};

#[tokio::test]
async fn only_the_owner_can_read_the_store() {
    let program = Program::start("--threads 1");
    program.files(&program.upload(gray(0)).await).await;

    let mut unvisited = vec![program.store()];
    let mut exposed = Vec::new();
    while let Some(path) = unvisited.pop() {
        if path.is_dir() {
            unvisited.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
        }
        if fs::metadata(&path).unwrap().permissions().mode() & 0o077 != 0 {
            exposed.push(path);
        }
    }
    assert!(exposed.is_empty(), "other users can read {exposed:?}");
}

#[tokio::test]
async fn nothing_is_answered_without_the_token() {
    let program = Program::start("--threads 0");
    for path in ["health", "", "events", "upload/a.jpg", "files/0-1.jpg", "pictures/0", "v2/jobs"] {
        let response = program.client.get(program.url(path)).send().await.unwrap();
        assert_eq!(response.status(), StatusCode::UNAUTHORIZED, "/{path} needs no token");
    }
    assert_eq!(program.get("files/..%2Fformat").await.status(), StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn a_placeholder_is_not_accepted_as_the_token() {
    let mut program = Program::prepare("");
    program.variables = vec![("PHOTOS_TOKEN", "CHANGE-ME-to-something-long".to_owned())];
    assert!(program.refusal().await.contains("placeholder"));
}

#[tokio::test]
async fn a_worker_with_a_wrong_token_exits() {
    let mut program = Program::start("--threads 0");
    program.variables = vec![("PHOTOS_TOKEN", "wrong".to_owned())];
    let mut worker = program.spawn_worker();
    assert!(worker.wait().await.concat().contains("401"));
    assert!(!worker.exit_status().success());
}

#[tokio::test]
async fn a_store_that_is_in_use_or_has_another_format_is_refused() {
    assert!(Program::start("--threads 0").refusal().await.contains("another process"));

    let program = Program::prepare("");
    fs::create_dir(program.store()).unwrap();
    fs::write(program.store().join("pictures.db"), "").unwrap();
    assert!(program.refusal().await.contains("nor a store of this version"));
    fs::write(program.store().join("format"), "version 3, output to files/").unwrap();
    assert!(program.refusal().await.contains("version 3"));
}
