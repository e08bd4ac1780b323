//! A client that has not logged in can use only a little memory, and no other client notices that.

use std::fs;
use std::io::{self, Read as _, Write as _};
use std::net::TcpStream;

use futures_util::future::join_all;
use serde_json::json;

use crate::client::{Client, put};
use crate::cluster::{Cluster, FOUNDERS, memory};

/// Just under the number of streams that one connection may have open.
const STREAMS: u32 = 9_990;

// The parts of HTTP/2 that these tests write by hand (RFC 9113 and RFC 7541).
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const FRAME_HEADER_BYTES: u32 = 9;
const HEADERS: u8 = 1;
const SETTINGS: u8 = 4;
const END_STREAM_AND_HEADERS: u8 = 5;
const INITIAL_WINDOW_OF_ZERO: [u8; 6] = [0, 4, 0, 0, 0, 0];
const METHOD_GET: u8 = 0x82;
const METHOD_POST: u8 = 0x83;
const SCHEME_HTTP: u8 = 0x86;
const LITERAL_PATH: u8 = 4;

#[test]
fn responses_that_are_never_read_take_little_memory() {
    const CONNECTIONS_PER_PATH: usize = 4;
    // Without a limit, one connection takes at least 14 MiB.
    const MAX_GROWTH_MIB: f64 = 25.0;

    let (cluster, _) = start_with_login();
    let before = memory(cluster.pid(1));
    let mut sockets = Vec::new();
    for (method, path) in [
        (METHOD_GET, "/metrics"),
        (METHOD_GET, "/health"),
        (METHOD_GET, "/version"),
        (METHOD_GET, "/unknown"),
        (METHOD_POST, "/v3/auth/authenticate"),
        (METHOD_POST, "/v3/kv/put"),
    ] {
        for _ in 0..CONNECTIONS_PER_PATH {
            sockets.push(open_stalled_streams(cluster.client(1), method, path));
        }
        let growth = memory(cluster.pid(1)) - before;
        assert!(growth < MAX_GROWTH_MIB, "the node has grown by {growth} MiB after {path}");
    }
}

#[tokio::test]
async fn a_client_without_a_login_can_keep_reading_the_metrics() {
    let (cluster, _) = start_with_login();
    let url = format!("http://{}/metrics", cluster.client(1).address);
    let client = http2_client(cluster.client(1));

    // This takes several connections, and no request fails when one of them ends.
    for _ in 0..100 {
        let response = client.get(&url).send().await.unwrap();
        assert!(response.text().await.unwrap().contains("kv_keys"));
    }
}

#[tokio::test]
async fn a_token_lifts_the_limit_from_the_first_request_on() {
    let (cluster, token) = start_with_login();
    let url = format!("http://{}/v3/kv/put", cluster.client(1).address);
    let client = http2_client(cluster.client(1));

    // Each request alone is larger than what a connection may send without a token.
    let body = put("key", &"v".repeat(10_000)).to_string();
    let send = |_| client.post(&url).header("token", &token).body(body.clone()).send();
    for response in join_all((0..100).map(send)).await {
        // The put itself may fail during an election, but the connection must last.
        response.unwrap();
    }
}

/// Starts a cluster that requires a login, and returns it with a valid token.
fn start_with_login() -> (Cluster, String) {
    let mut cluster = Cluster::new("--user-file user");
    fs::write(cluster.folder.path().join("user"), "ada:secret").unwrap();
    cluster.start_nodes(&FOUNDERS);
    let login = json!({ "name": "ada", "password": "secret" });
    let response = cluster.client(1).retry("auth/authenticate", login).unwrap();
    (cluster, response["token"].as_str().unwrap().to_owned())
}

fn http2_client(client: Client) -> reqwest::Client {
    let builder = reqwest::Client::builder().no_proxy().http2_prior_knowledge();
    builder.timeout(client.timeout).build().unwrap()
}

/// Sends many requests, but allows the node to send no response body. Returns when the node has
/// answered most of them with headers, or has closed the connection.
fn open_stalled_streams(client: Client, method: u8, path: &str) -> TcpStream {
    let headers =
        [&[method, SCHEME_HTTP, LITERAL_PATH, path.len() as u8], path.as_bytes()].concat();
    let mut bytes = PREFACE.to_vec();
    bytes.extend(frame(SETTINGS, 0, 0, &INITIAL_WINDOW_OF_ZERO));
    for index in 0..STREAMS {
        // A client's streams have odd numbers.
        bytes.extend(frame(HEADERS, END_STREAM_AND_HEADERS, 2 * index + 1, &headers));
    }

    let mut socket = TcpStream::connect(client.address).unwrap();
    socket.set_read_timeout(Some(client.timeout)).unwrap();
    socket.set_write_timeout(Some(client.timeout)).unwrap();
    // These two fail if the node closes the connection.
    let _ = socket.write_all(&bytes);
    let mut answers = (&socket).take(u64::from(STREAMS * FRAME_HEADER_BYTES));
    let _ = io::copy(&mut answers, &mut io::sink());
    socket
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    // The length has three bytes.
    let length = (payload.len() as u32).to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}
