//! Tests that cancelling a call is safe for the other calls on its connection.
//!
//! `cancel_anywhere` marks a call, and returns `None` if it was cancelled. `holds` reruns a test on
//! a paused clock, once for every point at which a marked call can be dropped. The echo server
//! replies to the request `n` with `n`, after `n` seconds.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.

use cancel_anywhere::{cancel_anywhere, holds};
use serde_json::json;
use tokio::task::JoinSet;

use super::variant::Client;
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
