//! Cancel safety. `holds` reruns a test once for every point at which a marked call can be dropped.

use cancel_anywhere::{cancel_anywhere, holds};
use serde_json::json;
use tokio::task::JoinSet;

use super::variant::Client;
use crate::connect_to_echo_server;

#[test]
fn a_cancelled_call_affects_no_other_call() {
    holds(async || {
        let client = Client::new(connect_to_echo_server());
        let mut callers = JoinSet::new();
        for seconds in [2, 1] {
            let client = client.clone();
            callers.spawn(async move {
                if let Some(reply) = cancel_anywhere(client.call(json!(seconds))).await {
                    assert_eq!(reply, Ok(json!(seconds)));
                }
            });
        }
        callers.join_all().await;

        // The reply to a cancelled call arrives while this call is waiting for its own.
        assert_eq!(client.call(json!(3)).await, Ok(json!(3)));
    });
}
