//! Tests that cancelling a call is safe for the other calls on its connection, and that the call
//! removes itself from the map of pending calls.
//!
//! `cancel_anywhere` marks a call, and returns `None` if it was cancelled. `holds` reruns a test on
//! a paused clock, once for every point at which a marked call can be dropped. The echo server
//! replies to the request `n` with `n`, after `n` seconds.

use cancel_anywhere::{cancel_anywhere, holds};
use request_reply::Client;
use serde_json::json;
use tokio::task::JoinSet;

use crate::support::connect_to_echo_server;

#[test]
fn a_cancelled_call_affects_no_other_call() {
    holds(async || {
        let client = Client::new(connect_to_echo_server());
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

        // The reply to a cancelled call arrives while this call is waiting for its own.
        assert_eq!(client.call(json!(3)).await, Ok(json!(3)));
    });
}

#[test]
fn a_cancelled_call_leaves_no_entry_behind() {
    holds(async || {
        let client = Client::new(connect_to_echo_server());

        cancel_anywhere(client.call(json!(1))).await;

        // The map is private, but it is part of the `Debug` output.
        let state = format!("{client:?}");
        assert!(state.contains("pending: {}"), "{state}");
    });
}
