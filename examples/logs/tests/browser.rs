//! Uses the page of the demo in Chromium.

use std::process::Command;

use serde_json::{Value, json};
use test_support::Process;
use test_support::browser::Locator::{Css, XPath};
use test_support::browser::{Client, check_page, wait_for_element};

const TOKEN: &str = "hunter2-hunter2-hunter2";

#[tokio::test]
async fn the_page_shows_new_lines_that_match_and_stands_still_while_it_is_read() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_logs"));
    command.args(["--listen", "127.0.0.1:0"]).env("LOGS_TOKEN", TOKEN);
    let (mut program, port) = Process::spawn_server(&mut command);

    check_page(async |client, width| {
        client.goto(&format!("http://:{TOKEN}@127.0.0.1:{port}/")).await.unwrap();
        wait_for_element(client, XPath("//li[contains(., 'request served')]")).await;
        let filter = format!("order-{width}");
        wait_for_element(client, Css("input")).await.send_keys(&filter).await.unwrap();
        wait_for_element(client, Css("button")).await.click().await.unwrap();
        wait_for_element(client, XPath("//p[. = 'No lines to show yet.']")).await;

        // Markup in a line is shown as text.
        ship(client, &format!("{filter} <b>first")).await;
        wait_for_element(client, XPath("//li[contains(., '<b>first')]//mark")).await;

        run(client, "getSelection().selectAllChildren(document.querySelector('li'))").await;
        wait_for_element(client, Css(".paused")).await;
        ship(client, &format!("{filter} second")).await;
        wait_until_broadcast(client, "second").await;
        assert_eq!(run(client, "return document.querySelectorAll('li').length").await, json!(1));

        run(client, "getSelection().empty()").await;
        wait_for_element(client, XPath("//li[1][contains(., 'second')]")).await;
    })
    .await;
    program.signal("TERM");
    assert!(program.exit_status().success());
}

async fn run(client: &Client, script: &str) -> Value {
    client.execute(script, vec![]).await.unwrap()
}

/// Stores a line through `_bulk`.
async fn ship(client: &Client, message: &str) {
    let body = format!("{}\n{}\n", json!({ "index": {} }), json!({ "message": message }));
    let script = "return fetch(`${location.origin}/_bulk`, { method: 'POST', body: arguments[0] })
        .then((response) => response.status)";
    assert_eq!(client.execute(script, vec![json!(body)]).await.unwrap(), json!(200));
}

/// Waits until the viewers of the current filter have been sent `text`.
async fn wait_until_broadcast(client: &Client, text: &str) {
    let script = "const [text, done] = arguments;
        const events = new EventSource(`events${location.search}`);
        events.onmessage = ({ data }) => { if (data.includes(text)) done(events.close()); }";
    client.execute_async(script, vec![json!(text)]).await.unwrap();
}
