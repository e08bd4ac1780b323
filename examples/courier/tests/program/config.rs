//! What the program refuses, and what it keeps secret.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use reqwest::Client;
use test_support::{Process, wait_until};

use crate::harness::{Program, Store, on_each_store};

/// Nothing listens on port 1.
const SHOP: &str = "[[receiver]]\nname = 'shop'\nurl = 'http://127.0.0.1:1/?secret=hunter2'\n";

#[tokio::test(flavor = "multi_thread")]
async fn only_the_owner_can_read_the_queues() {
    let store = Store::sqlite();
    let program = Program::start(&store, SHOP);
    program.api.send("shop", "1", &[]).await;

    let mode =
        |path: &Path| format!("{:o}", fs::metadata(path).unwrap().permissions().mode() & 0o777);
    for file in ["shop.db", "shop.db-wal", "shop.db-shm"] {
        assert_eq!(mode(&store.queues().join(file)), "600", "{file}");
    }
    assert_eq!(mode(&store.queues()), "700");
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_requests_are_refused_and_secrets_are_not_shown() {
    let store = Store::sqlite();
    let program = Program::start(&store, SHOP);
    let api = &program.api;
    let stranger = Client::builder().no_proxy().build().unwrap();
    assert_eq!(stranger.post(api.url("send/shop")).send().await.unwrap().status(), 401);
    assert_eq!(api.try_send("nobody", "", &[]).await, 404);
    assert_eq!(api.try_send("shop", "{", &[]).await, 400);
    assert_eq!(api.try_send("shop", "", &[("ordering-key", &"x".repeat(201))]).await, 400);
    // The status is 431, unless the connection is reset first.
    assert_ne!(api.try_send("shop", "1", &[("padding", &"x".repeat(200_000))]).await, 202);

    api.send("shop", "1", &[]).await;
    let page = api.wait_for("Connection refused").await;
    wait_until("the failure is logged", async || store.log().contains("Connection refused")).await;
    assert!(!page.contains("hunter2") && !store.log().contains("hunter2"));
}

#[test]
fn an_invalid_configuration_is_refused_with_the_reason() {
    for (receivers, reason) in [
        (SHOP.replace("shop", "../shop"), "a name must be"),
        (SHOP.replace("http", "smtp"), "must start with http"),
        (SHOP.repeat(2), "two receivers are named shop"),
        (format!("{SHOP}workers = 0"), "`workers` must be"),
        (format!("{SHOP}cooldown = -1"), "a delay must be"),
        (format!("{SHOP}topics = []"), "unknown field `topics`"),
    ] {
        let store = Store::sqlite();
        assert!(!Process::spawn(&mut store.command(&receivers)).exit_status().success());
        assert!(store.log().contains(reason) && !store.log().contains("hunter2"), "{reason}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_formats_are_reported() {
    on_each_store(async |store| {
        let mut program = Program::start(store, SHOP);
        let message = r#"{"version": "2", "id": "1", "body": "1"}"#;
        store.execute("shop", &format!("INSERT INTO {{table}} (body) VALUES ('{message}')")).await;
        program.api.wait_for("shop has messages in an unknown format").await;

        store.execute("shop", "UPDATE format_versions SET version = 9").await;
        assert!(!program.process.exit_status().success());
        wait_until("the log says why", async || store.log().contains("has format version 9")).await;
    })
    .await;
}
