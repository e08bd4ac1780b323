//! Tests that a cancelled call removes itself from the lock variant's map of pending calls. The
//! channel variant cleans up later instead, which `tests/schedules/sweep.rs` tests.
//!
//! `holds` reruns the test once for every point at which the call in `cancel_anywhere` can be
//! dropped.

use cancel_anywhere::{cancel_anywhere, holds};
use request_reply::lock::Client;
use serde_json::json;

use crate::support::connect_to_echo_server;

#[test]
fn a_cancelled_call_leaves_no_entry_behind_in_the_lock_variant() {
    holds(async || {
        let client = Client::new(connect_to_echo_server());

        cancel_anywhere(client.call(json!(1))).await;

        // The map is private, but it is part of the `Debug` output.
        let state = format!("{client:?}");
        assert!(state.contains("pending: {}"), "{state}");
    });
}
