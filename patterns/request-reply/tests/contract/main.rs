//! Tests of the clients' and the server's guarantees.
//!
//! Every variant must pass the same tests, so each test file is compiled once per variant and
//! imports that variant as `super::variant`. (`#[path = "."]` finds the files in this folder.)

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]

use std::time::Duration;

use cancel_anywhere::{cancel_anywhere, holds};
use serde_json::{Value, json};
use tokio::io::{DuplexStream, duplex};
use tokio::time::{sleep, timeout};

#[path = "."]
mod channel {
    use request_reply::channel as variant;
    mod cancellation;
    mod guarantees;
    mod stress;
}

#[path = "."]
mod lock {
    use request_reply::lock as variant;
    mod cancellation;
    mod guarantees;
    mod stress;
}

mod fake_server;
mod mistakes;
mod reconnect;
mod reconnect_stress;
mod server;
mod shared_cancellation;

/// Fails the test if `future` hangs.
async fn with_timeout<T>(future: impl Future<Output = T>) -> T {
    timeout(Duration::from_mins(1), future).await.expect("the test hangs")
}

/// Starts a server that replies to the request `n` with `n`, after `n` seconds.
#[expect(clippy::disallowed_methods, reason = "the clock is paused")]
fn connect_to_echo_server() -> DuplexStream {
    // The buffer is shorter than a request, so a call can be cancelled while that is half written.
    let (client_end, server_end) = duplex(8);
    tokio::spawn(request_reply::serve(server_end, async |request: Value| {
        sleep(Duration::from_secs(request.as_u64().unwrap())).await;
        request
    }));
    client_end
}

/// The map of pending calls is visible in the `Debug` output, but only in the lock variant.
#[test]
fn a_cancelled_call_leaves_no_entry_behind_in_the_lock_variant() {
    holds(async || {
        let client = request_reply::lock::Client::new(connect_to_echo_server());
        cancel_anywhere(client.call(json!(1))).await;
        assert!(format!("{client:?}").contains("pending: {}"));
    });
}
