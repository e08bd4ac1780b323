//! Tests of the clients' and the server's guarantees.
//!
//! Every variant must pass the same tests, so each test file is compiled once per variant and
//! imports that variant as `super::variant`. (`#[path = "."]` finds the files in this folder.)

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]

use std::time::Duration;

use tokio::time::timeout;

#[path = "."]
mod channel {
    use request_reply::channel as variant;
    mod guarantees;
    mod stress;
}

#[path = "."]
mod lock {
    use request_reply::lock as variant;
    mod guarantees;
    mod stress;
}

mod fake_server;
mod mistakes;
mod reconnect;
mod reconnect_stress;
mod server;

/// Fails the test if `future` hangs.
async fn with_timeout<T>(future: impl Future<Output = T>) -> T {
    timeout(Duration::from_mins(1), future).await.expect("the test hangs")
}

/// The map of pending calls is visible in the `Debug` output, but only in the lock variant.
#[tokio::test(start_paused = true)]
async fn cancelled_calls_do_not_accumulate_in_the_lock_variant() {
    let (client_end, _server_end) = tokio::io::duplex(64);
    let client = request_reply::lock::Client::new(client_end);
    for number in 0..200 {
        timeout(Duration::from_secs(1), client.call(number.into())).await.unwrap_err();
    }
    assert!(format!("{client:?}").contains("pending: {}"));
}
