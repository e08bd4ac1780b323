//! Two ways to get a timeout wrong when the response body is read after the call has returned.

use std::future::pending;
use std::time::Duration;

use deadline::{Deadline, Exceeded};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::task::JoinSet;
use tokio::time::{error::Elapsed, sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);

/// Sends the headers immediately, and the body once `delay` has completed.
async fn server(mut client: DuplexStream, delay: impl Future) {
    client.write_all(b"200 ").await.unwrap();
    delay.await;
    client.write_all(b"body").await.unwrap();
}

/// Waits for the headers, as `send` does in an HTTP client.
async fn send(mut connection: DuplexStream) -> DuplexStream {
    connection.read_exact(&mut [0; 4]).await.unwrap();
    connection
}

async fn read(mut response: DuplexStream) -> String {
    let mut body = String::new();
    response.read_to_string(&mut body).await.unwrap();
    body
}

/// The connection is cancelled when the function returns, as with Go's `defer cancel()`.
///
/// The body would arrive a second later, so the caller reads an empty one and gets no error. Read
/// the body before returning.
#[tokio::test(start_paused = true)]
async fn cancelling_on_return_truncates_the_body() {
    async fn get(delay: Duration) -> Result<DuplexStream, Elapsed> {
        let (client, server_end) = duplex(64);
        // Dropping a `JoinSet` aborts its tasks.
        let mut connection = JoinSet::new();
        connection.spawn(server(server_end, sleep(delay)));
        timeout(SECOND * 5, send(client)).await
    }

    async fn get_with_body(delay: Duration, deadline: Deadline) -> Result<String, Exceeded> {
        let (client, server_end) = duplex(64);
        let mut connection = JoinSet::new();
        connection.spawn(server(server_end, sleep(delay)));
        deadline.run(async { read(send(client).await).await }).await
    }

    assert_eq!(get_with_body(SECOND, Deadline::after(SECOND * 5)).await.unwrap(), "body");
    assert_eq!(read(get(SECOND).await.unwrap()).await, "");
}

/// The timeout covers only the response headers.
///
/// If the body never arrives, the caller hangs. Read the body under the same deadline.
#[tokio::test(start_paused = true)]
async fn a_timeout_on_send_does_not_cover_the_body() {
    let (client, server_end) = duplex(64);
    tokio::spawn(server(server_end, pending::<()>()));
    let response = timeout(SECOND * 5, send(client)).await.unwrap();

    let an_hour_later = timeout(SECOND * 3600, read(response)).await;
    assert!(an_hour_later.is_err(), "the caller is still waiting");
}
