//! Tests of `ReconnectingClient` under many thread schedules.
//!
//! `holds(1, scenario)` runs a scenario under every schedule with up to one preemption, and fails
//! if one panics or deadlocks. It returns the number of schedules, which each test checks to be
//! sure that it explored something.

use std::future::ready;
use std::thread;

use interleave::{block_on, holds};
use parking_lot::Mutex;
use serde_json::json;
use tokio::io::{DuplexStream, duplex};

use crate::protocol::CallError;
use crate::reconnect::ReconnectingClient;

/// Returns a client that opens the given connections in order, and panics if it needs more.
fn client_with<const N: usize>(connections: [DuplexStream; N]) -> ReconnectingClient {
    let connections = Mutex::new(connections.into_iter());
    ReconnectingClient::new(move || {
        let connection = connections.lock().next().expect("the client connects too often");
        ready(Ok(connection))
    })
}

/// Returns a connection whose server runs in a task and echoes each request.
fn echo_connection() -> DuplexStream {
    let (client_end, server_end) = duplex(1024);
    tokio::task::spawn(crate::server::serve(server_end, ready));
    client_end
}

#[test]
fn calls_that_race_to_connect_share_one_connection() {
    // With four threads and tasks, two preemptions would take too long.
    let schedules = holds(1, || {
        let client = client_with([echo_connection()]);
        let shared = client.clone();
        let other = thread::spawn(move || block_on(shared.call(json!(1))));

        assert_eq!(block_on(client.call(json!(2))), Ok(json!(2)));
        assert_eq!(other.join().unwrap(), Ok(json!(1)));
    });
    assert!(schedules > 10);
}

#[test]
fn a_retry_after_a_disconnect_never_uses_the_closed_connection() {
    let schedules = holds(1, || {
        let (broken, server_end) = duplex(1024);
        drop(server_end);
        let client = client_with([broken, echo_connection()]);

        let first_attempt = block_on(client.call(json!(1)));
        assert!(matches!(first_attempt, Err(CallError::Closed(_))));

        let retry = block_on(client.call(json!(2)));
        assert_eq!(retry, Ok(json!(2)));
    });
    assert!(schedules > 10);
}
