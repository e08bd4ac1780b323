//! Tests of races between a call and the end of its connection. The main thread plays the server.
//!
//! `holds(2, scenario)` runs a scenario under every schedule with up to two preemptions, and fails
//! if one panics or deadlocks. It returns the number of schedules, which each test checks to be
//! sure that it explored something.

use std::thread;

use interleave::{assert_explored, block_on, holds};
use serde_json::json;
use tokio::io::{AsyncWriteExt, duplex};

use crate::lock::Client;
use crate::protocol::{CallError, Closed, Reader, encode_reply};

#[test]
fn a_reply_finds_its_call_even_if_the_server_then_disconnects() {
    let schedules = holds(2, || {
        let (client_end, mut server_end) = duplex(1024);
        let client = Client::new(client_end);
        let caller = thread::spawn(move || block_on(client.call(json!("ping"))));

        block_on(async {
            let request = Reader::new(&mut server_end).next_request().await.unwrap().unwrap();
            let line = encode_reply(request.id, &json!("pong")) + "\n";
            server_end.write_all(line.as_bytes()).await.unwrap();
            server_end.shutdown().await.unwrap();
        });
        assert_eq!(caller.join().unwrap(), Ok(json!("pong")));
    });
    assert_explored(schedules, 11..);
}

#[test]
fn a_call_that_races_with_a_disconnect_fails_with_the_reason() {
    let schedules = holds(2, || {
        let (client_end, mut server_end) = duplex(1024);
        let client = Client::new(client_end);
        let caller = thread::spawn(move || {
            let result = block_on(client.call(json!("ping")));
            assert_eq!(result, Err(CallError::Closed(Closed("the server disconnected".into()))));
            assert!(client.is_closed());
        });

        // Real I/O is invisible to the checker, so tell it that other threads may run first.
        thread::yield_now();
        block_on(server_end.shutdown()).unwrap();
        caller.join().unwrap();
    });
    assert_explored(schedules, 11..);
}
