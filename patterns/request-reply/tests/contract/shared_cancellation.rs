//! Tests of the cancel safety of `ReconnectingClient::call` and of `serve`.
//!
//! `cancel_anywhere` marks a call, and returns `None` if it was cancelled. `holds` reruns a test on
//! a paused clock, once for every point at which a marked call can be dropped. The echo server
//! replies to the request `n` with `n`, after `n` seconds.

#![expect(clippy::disallowed_methods, reason = "the tests sleep on a paused clock")]

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use cancel_anywhere::{cancel_anywhere, holds};
use request_reply::{ReconnectingClient, serve};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::support::connect_to_echo_server;

const LATENCY: Duration = Duration::from_millis(100);

#[test]
fn another_call_takes_over_from_one_that_is_cancelled_while_connecting() {
    holds(async || {
        let connections = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&connections);
        let client = ReconnectingClient::new(move || {
            let counter = Arc::clone(&counter);
            async move {
                sleep(LATENCY).await;
                counter.fetch_add(1, SeqCst);
                Ok(connect_to_echo_server())
            }
        });

        let mut callers = JoinSet::new();
        for seconds in [2, 1] {
            let client = client.clone();
            callers.spawn(async move {
                let outcome = cancel_anywhere(client.call(json!(seconds))).await;
                if let Some(reply) = outcome {
                    assert_eq!(reply, Ok(json!(seconds)));
                }
            });
        }
        callers.join_all().await;

        assert_eq!(client.call(json!(3)).await, Ok(json!(3)));
        assert_eq!(connections.load(SeqCst), 1);
    });
}

#[test]
fn a_cancelled_server_drops_its_handlers_and_its_connection() {
    holds(async || {
        let (mut client_end, server_end) = duplex(1024);
        client_end.write_all(b"{\"id\": 1, \"ask\": 7}\n").await.unwrap();
        client_end.shutdown().await.unwrap();

        // A running handler holds a clone, so the reference count tells whether one is left.
        let state = Arc::new(());
        let handler = async |request| {
            let _in_use = Arc::clone(&state);
            sleep(LATENCY).await;
            request
        };

        let served = cancel_anywhere(serve(server_end, handler)).await;
        assert_eq!(Arc::strong_count(&state), 1);

        // This would hang if the connection were still open.
        let mut replies = String::new();
        client_end.read_to_string(&mut replies).await.unwrap();
        assert!(served.is_none() || replies.contains("\"answer\":7"), "{replies}");
    });
}
