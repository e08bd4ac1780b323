//! Removals, a full disk, and the store's format.

use std::fs;

use reqwest::StatusCode;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{Connection as _, SqliteConnection, raw_sql};

use crate::harness::{FAKE_FILE, Program, linked_files, run};
use crate::samples::{hash, noise};

async fn open_database(program: &Program, file: &str) -> SqliteConnection {
    let options = SqliteConnectOptions::new().filename(program.path(file));
    SqliteConnection::connect_with(&options).await.unwrap()
}

#[tokio::test]
async fn a_removal_deletes_the_files_that_no_other_picture_has() {
    let program = Program::start(1, "");
    let first = noise();
    let twin = [first.as_slice(), b"bytes after the end"].concat();
    let tag = program.convert("photo.jpg", first.clone()).await;
    assert_eq!(program.convert("photo.jpg", twin.clone()).await, tag);
    let originals = || fs::read_dir(program.path("photos/originals")).unwrap().count();

    assert_eq!(program.post(&format!("remove/{}", hash(&first))).await, StatusCode::OK);
    let details = program.get(&format!("?picture={}", hash(&first))).await;
    assert_eq!(details.status(), StatusCode::NOT_FOUND);
    assert_eq!(program.files().await, linked_files(&tag));
    assert_eq!(originals(), 1);

    assert_eq!(program.post(&format!("remove/{}", hash(&twin))).await, StatusCode::OK);
    assert!(program.files().await.is_empty());
    assert_eq!(originals(), 0);
    assert!(program.text("").await.contains("Add your pictures"));
}

#[tokio::test]
async fn an_interrupted_removal_shows_no_tag_and_is_finished_later() {
    let mut program = Program::prepare(1, "");
    program.s3_endpoint = None;
    program.restart();
    let picture = noise();
    let names = linked_files(&program.convert("photo.jpg", picture.clone()).await);

    // Deleting a file fails while a folder has its name.
    let obstacle = program.path("photos/files").join(names.first().unwrap());
    fs::remove_file(&obstacle).unwrap();
    fs::create_dir(&obstacle).unwrap();
    assert!(program.post(&format!("remove/{}", hash(&picture))).await.is_server_error());
    assert!(linked_files(&program.text("").await).is_empty());

    fs::remove_dir(&obstacle).unwrap();
    program.wait_for("", "Add your pictures").await;
    assert!(program.files().await.is_empty());
}

#[tokio::test]
async fn the_health_check_fails_while_the_disk_has_no_space_for_a_photo() {
    let mut program = Program::start(0, "");
    assert_eq!(program.get("health").await.status(), StatusCode::OK);
    program.limit_file_size("4000000");
    program.wait_for("health", "not ready: the disk is full").await;
    program.limit_file_size("unlimited");
    program.wait_for("health", "live, ready").await;
}

#[tokio::test]
async fn a_full_disk_rejects_uploads_and_loses_no_accepted_picture() {
    let mut program = Program::prepare(0, "");
    program.restart_with_stderr("/dev/full");
    program.upload(noise()).await;
    let job = program.take_job("any").await;

    program.limit_file_size("0");
    let rejected = program.upload_request(noise()).send().await.unwrap();
    assert_eq!(rejected.status(), StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(program.report(&job, FAKE_FILE).await, StatusCode::SERVICE_UNAVAILABLE);

    program.limit_file_size("unlimited");
    let _worker = program.spawn_worker();
    program.wait_for("", "1 picture converted").await;
}

#[tokio::test]
#[ignore = "run by .ci/nightly photos, because it waits for a timeout"]
async fn a_picture_whose_job_could_not_be_queued_is_converted_without_a_restart() {
    let program = Program::start(1, "");
    let mut queue = open_database(&program, "photos/urgent.db").await;
    raw_sql("BEGIN IMMEDIATE").execute(&mut queue).await.unwrap();
    let response = program.upload_request(noise()).send().await.unwrap();
    assert_eq!(response.status(), StatusCode::SERVICE_UNAVAILABLE);

    queue.close().await.unwrap();
    program.wait_for("", "1 picture converted").await;
}

#[tokio::test]
async fn a_store_that_is_in_use_or_has_another_format_is_refused() {
    let mut program = Program::start(0, "");
    let folder = program.path("");
    fs::write(folder.join("other.toml"), "listen = '127.0.0.1:0'").unwrap();
    let assert_refused = async |expected: &str| {
        let exit = run(&folder, "other.toml", &[]).await;
        assert!(!exit.is_success && exit.output.contains(expected), "{}", exit.output);
    };
    assert_refused("another process is using it").await;

    program.kill();
    let mut database = open_database(&program, "photos/pictures.db").await;
    raw_sql("PRAGMA user_version = 99").execute(&mut database).await.unwrap();
    database.close().await.unwrap();
    assert_refused("format version 99").await;

    fs::write(folder.join("photos/later.db"), "").unwrap();
    assert_refused("an older format").await;
}
