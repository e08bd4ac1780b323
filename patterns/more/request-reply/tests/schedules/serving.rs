//! Tests `serve` under many thread schedules.
//!
//! `holds(2, scenario)` runs a scenario under every schedule with up to two preemptions, and fails
//! if one panics or deadlocks. It returns the number of schedules, which each test checks to be
//! sure that it explored something.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use interleave::{assert_explored, block_on, holds};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
use tokio::sync::Semaphore;

use crate::server::serve;

#[test]
fn every_reply_is_written_before_the_server_returns() {
    let schedules = holds(2, || {
        // The client sends two requests and finishes sending.
        let (mut client_end, server_end) = duplex(1024);
        block_on(client_end.write_all(b"{\"id\": 1}\n{\"id\": 2}\n")).unwrap();
        block_on(client_end.shutdown()).unwrap();

        // Another thread lets the handlers finish, one at a time and at any moment.
        let permits = Arc::new(Semaphore::new(0));
        let shared = Arc::clone(&permits);
        let releaser = thread::spawn(move || {
            shared.add_permits(1);
            shared.add_permits(1);
        });
        let server = serve(server_end, Duration::MAX, async |_request| {
            permits.acquire().await.unwrap().forget();
            json!("done")
        });
        assert_eq!(block_on(server), Ok(()));

        let mut output = String::new();
        block_on(client_end.read_to_string(&mut output)).unwrap();
        assert_eq!(output.matches("done").count(), 2);
        releaser.join().unwrap();
    });
    assert_explored(schedules, 11..);
}
