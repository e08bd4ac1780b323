//! A well-known mistake in request-reply clients. The test passes by showing the wrong behavior.

use std::time::Duration;

use tokio::io::{self, AsyncWriteExt};
use tokio::time::timeout;

/// A client sends all its requests before it reads any reply.
///
/// The replies fill the buffer, so the server blocks writing and stops reading. Then the requests
/// fill the other buffer, and the client blocks too. Read and write concurrently.
#[tokio::test(start_paused = true)]
async fn writing_without_reading_deadlocks() {
    let (mut client, server) = io::duplex(64);

    // The server echoes every request.
    let (mut requests, mut replies) = io::split(server);
    tokio::spawn(async move { io::copy(&mut requests, &mut replies).await });

    let all_requests = "ping\n".repeat(10_000);
    let sent = timeout(Duration::from_hours(1), client.write_all(all_requests.as_bytes())).await;

    assert!(sent.is_err(), "the client is still waiting after an hour");
}
