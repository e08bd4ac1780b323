//! The batcher's example `elasticsearch`.

#[expect(dead_code, reason = "the test calls the example's functions, but not its `main`")]
#[path = "../../../../../patterns/batcher/examples/elasticsearch.rs"]
mod example;

use std::env;

use reqwest::{Client, Method};
use serde_json::{Value, json};
use test_support::wait_until;

async fn request(method: Method, url: String, body: Option<Value>) -> Value {
    let mut request = Client::new().request(method, url);
    if let Some(body) = body {
        request = request.json(&body);
    }
    request.send().await.unwrap().error_for_status().unwrap().json().await.unwrap()
}

/// How many times a document was written into the index, including overwrites.
async fn writes(url: &str, index: &str) -> u64 {
    let stats = request(Method::GET, format!("{url}/{index}/_stats/indexing"), None).await;
    stats["_all"]["primaries"]["indexing"]["index_total"].as_u64().unwrap_or(0)
}

async fn count(url: &str, index: &str) -> Value {
    request(Method::POST, format!("{url}/{index}/_refresh"), None).await;
    request(Method::GET, format!("{url}/{index}/_count"), None).await["count"].take()
}

#[tokio::test]
#[ignore = "run by .ci/nightly opensearch"]
async fn only_items_that_failed_temporarily_are_sent_again() {
    let url = env::var("ELASTICSEARCH_URL").expect("ELASTICSEARCH_URL names a new, empty server");
    let put = async |path, body| request(Method::PUT, format!("{url}/{path}"), Some(body)).await;
    // Orders above 127 do not fit into this type, so 1,898 of the shop's 2,000 lines are invalid.
    let narrow = json!({ "mappings": { "properties": { "order": { "type": "byte" } } } });
    put("cookbook-shop", narrow).await;
    // The server sets this block itself when its disk is full, and then answers items with 429.
    let block = |is_blocked| json!({ "index.blocks.read_only_allow_delete": is_blocked });
    put("cookbook-mail", json!({})).await;
    put("cookbook-mail/_settings", block(true)).await;

    let operator = async {
        wait_until("the first batch arrives", async || writes(&url, "cookbook-shop").await > 0)
            .await;
        assert_eq!(writes(&url, "cookbook-mail").await, 0);
        put("cookbook-mail/_settings", block(false)).await;
    };
    let (stored, ()) = tokio::join!(example::ship_logs(&url), operator);

    assert_eq!(stored.unwrap(), 602);
    assert_eq!(count(&url, "cookbook-mail").await, 500);
    assert_eq!(count(&url, "cookbook-shop").await, 102);
    assert_eq!(writes(&url, "cookbook-shop").await, 102, "stored lines were sent again");
}
