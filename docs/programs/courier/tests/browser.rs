//! Looks at the page in Chromium, while messages come, fail, and are sent again.

use std::fs;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use axum::http::StatusCode;
use axum::{Router, routing::post};
use reqwest::Client;
use test_support::Process;
use test_support::browser::fantoccini::Locator::XPath;
use test_support::browser::{check_page, wait_for_element, wait_for_heading};
use tokio::net::TcpListener;

const TOKEN: &str = "hunter2hunter2hunter2";

#[tokio::test]
async fn messages_come_fail_and_are_sent_again_before_the_readers_eyes() {
    let up = Arc::new(AtomicBool::new(false));
    let is_up = Arc::clone(&up);
    let shop = post(async move || {
        if is_up.load(SeqCst) {
            (StatusCode::OK, "thank you")
        } else {
            (StatusCode::INTERNAL_SERVER_ERROR, "no_place_left_in_the_folder_of_the_european_shops")
        }
    });
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let here = listener.local_addr().unwrap();
    tokio::spawn(async { axum::serve(listener, Router::new().fallback(shop)).await });
    let folder = tempfile::tempdir().unwrap();
    let config = format!(
        "listen = '127.0.0.1:0'\ntoken = '{TOKEN}'
         [[receiver]]\nname = 'the_shop_of_all_who_live_in_europe'\nurl = 'http://{here}'\npauses = [0.1]"
    );
    fs::write(folder.path().join("courier.toml"), config).unwrap();
    let mut program = Command::new(env!("CARGO_BIN_EXE_courier"));
    let (_program, port) = Process::spawn_server(program.arg("courier.toml").current_dir(&folder));

    check_page(async |client, width| {
        up.store(false, SeqCst);
        client.goto(&format!("http://:{TOKEN}@127.0.0.1:{port}/")).await.unwrap();
        wait_for_element(client, XPath("//h1")).await;
        let topics = ["paid", "accounts_and_subscriptions_of_the_european_shops"];
        let row = |topic: &str, state: &str, more: &str| {
            let topic = format!("{topic}.{width}");
            format!("//details[contains(@class, '{state}')][.//b = '{topic}']{more}")
        };
        for topic in topics {
            let url = format!("http://127.0.0.1:{port}/send/{topic}.{width}");
            let sent = Client::new().post(url).bearer_auth(TOKEN).body("{}").send().await;
            assert_eq!(sent.unwrap().status(), StatusCode::ACCEPTED);
            wait_for_element(client, XPath(&row(topic, "failed", "//li[@class = 'bad'][2]"))).await;
        }
        wait_for_heading(client, "2 messages failed").await;
        up.store(true, SeqCst);
        // One from its own line, which stays open, and the rest from the menu.
        wait_for_element(client, XPath(&row(topics[1], "failed", "/summary")))
            .await
            .click()
            .await
            .unwrap();
        wait_for_element(client, XPath(&row(topics[1], "failed", "//button")))
            .await
            .click()
            .await
            .unwrap();
        wait_for_element(client, XPath(&row(topics[1], "done", "[@open]//li[3][@class = 'good']")))
            .await;
        wait_for_heading(client, "1 message failed").await;
        wait_for_element(client, XPath("//nav//summary")).await.click().await.unwrap();
        wait_for_element(client, XPath("//nav//button[. = 'all']")).await.click().await.unwrap();
        wait_for_heading(client, "All messages have arrived").await;
    })
    .await;
}
