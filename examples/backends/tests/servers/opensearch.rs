//! Tests the batcher's example `elasticsearch` against the real server at `ELASTICSEARCH_URL`.
//!
//! The example ships log lines to two indexes in bulk requests. The test makes one index reject most
//! of its lines for good, and the other reject all of them for a while. Only the lines of the second
//! may be sent again.

#[expect(dead_code, reason = "the test calls the example's functions, but not its `main`")]
#[expect(clippy::disallowed_methods, reason = "examples may sleep")]
#[path = "../../../../patterns/more/batcher/examples/elasticsearch.rs"]
mod example;

use std::env;

use reqwest::{Client, Method};
use serde_json::{Value, json};
use test_support::wait_until;

const MAIL_LINES: u64 = 500;
/// How many of the shop's 2,000 lines have an order number that fits into a `byte`.
const VALID_SHOP_LINES: u64 = 102;

async fn request(method: Method, url: String, body: Option<Value>) -> Value {
    let mut request = Client::new().request(method, url);
    if let Some(body) = body {
        request = request.json(&body);
    }
    let response = request.send().await.unwrap().error_for_status().unwrap();
    response.json().await.unwrap()
}

/// How many times a document was written into the index, including overwrites.
async fn writes(url: &str, index: &str) -> u64 {
    let stats = request(Method::GET, format!("{url}/{index}/_stats/indexing"), None).await;
    stats["_all"]["primaries"]["indexing"]["index_total"].as_u64().unwrap_or(0)
}

/// How many documents the index contains.
async fn count(url: &str, index: &str) -> Value {
    request(Method::POST, format!("{url}/{index}/_refresh"), None).await;
    request(Method::GET, format!("{url}/{index}/_count"), None).await["count"].take()
}

#[tokio::test]
#[ignore = "run by .ci/nightly opensearch"]
async fn only_items_that_failed_temporarily_are_sent_again() {
    let url = env::var("ELASTICSEARCH_URL").expect("ELASTICSEARCH_URL names a new, empty server");
    let put = async |path, body| request(Method::PUT, format!("{url}/{path}"), Some(body)).await;

    // Orders above 127 do not fit into this type, so their lines fail permanently.
    let narrow = json!({ "mappings": { "properties": { "order": { "type": "byte" } } } });
    put("cookbook-shop", narrow).await;

    // The server sets this block itself when its disk is full, and then answers items with 429.
    let block = |is_blocked| json!({ "index.blocks.read_only_allow_delete": is_blocked });
    put("cookbook-mail", json!({})).await;
    put("cookbook-mail/_settings", block(true)).await;

    // The block is lifted once the first batch has run into it.
    let operator = async {
        wait_until("the first batch arrives", async || writes(&url, "cookbook-shop").await > 0)
            .await;
        assert_eq!(writes(&url, "cookbook-mail").await, 0);
        put("cookbook-mail/_settings", block(false)).await;
    };
    let client = reqwest::Client::new();
    let (stored, ()) = tokio::join!(example::ship_logs(&client, &url), operator);

    assert_eq!(stored.unwrap() as u64, MAIL_LINES + VALID_SHOP_LINES);
    assert_eq!(count(&url, "cookbook-mail").await, MAIL_LINES);
    assert_eq!(count(&url, "cookbook-shop").await, VALID_SHOP_LINES);
    assert_eq!(
        writes(&url, "cookbook-shop").await,
        VALID_SHOP_LINES,
        "stored lines were sent again"
    );
}
