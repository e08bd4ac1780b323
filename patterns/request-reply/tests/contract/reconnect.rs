//! Tests of `ReconnectingClient`, one per guarantee.
//!
//! The test plays the other side by hand: a `FakeListener` accepts or refuses each attempt to
//! connect, and a `FakeServer` replies to the requests. The clock is paused, so a timeout expires
//! as soon as all tasks are waiting.

use std::io::{self, ErrorKind};
use std::time::Duration;

use request_reply::{CallError, ReconnectingClient};
use serde_json::{Value, json};
use tokio::io::{DuplexStream, duplex};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::fake_server::FakeServer;
use crate::support::with_timeout;

const SECOND: Duration = Duration::from_secs(1);

/// Receives the client's attempts to connect.
struct FakeListener {
    /// Each attempt is a channel on which the client waits for its connection.
    attempts: mpsc::Receiver<oneshot::Sender<DuplexStream>>,
}

impl FakeListener {
    async fn accept(&mut self) -> FakeServer {
        let attempt = with_timeout(self.attempts.recv()).await.unwrap();
        let (client_end, server_end) = duplex(1024);
        attempt.send(client_end).unwrap();
        FakeServer::new(server_end)
    }

    async fn refuse(&mut self) {
        let attempt = with_timeout(self.attempts.recv()).await;
        drop(attempt);
    }

    async fn assert_no_attempt(&mut self) {
        timeout(SECOND, self.attempts.recv()).await.unwrap_err();
    }
}

fn client_and_listener() -> (ReconnectingClient, FakeListener) {
    let (sender, attempts) = mpsc::channel(10);
    let client = ReconnectingClient::new(move || {
        let (attempt, connection) = oneshot::channel();
        sender.try_send(attempt).unwrap();
        async { connection.await.map_err(|_| io::Error::from(ErrorKind::ConnectionRefused)) }
    });
    (client, FakeListener { attempts })
}

fn spawn_call(client: &ReconnectingClient, request: &str) -> JoinHandle<Result<Value, CallError>> {
    let client = client.clone();
    let request = json!(request);
    tokio::spawn(async move { with_timeout(client.call(request)).await })
}

/// Makes a call that must connect and be the first request on its connection.
async fn call_on_new_connection(
    client: &ReconnectingClient,
    listener: &mut FakeListener,
) -> FakeServer {
    let call = spawn_call(client, "ping");
    let mut server = listener.accept().await;
    let request = server.next_request().await;
    assert_eq!(request["ask"], "ping");

    server.reply(&request, "pong").await;
    assert_eq!(call.await.unwrap(), Ok(json!("pong")));
    server
}

#[tokio::test(start_paused = true)]
async fn a_call_in_flight_fails_and_is_not_resent() {
    let (client, mut listener) = client_and_listener();
    let call = spawn_call(&client, "pay 100");
    let mut server = listener.accept().await;
    server.next_request().await;

    drop(server);
    assert!(matches!(call.await.unwrap(), Err(CallError::Closed(_))));
    listener.assert_no_attempt().await;
    call_on_new_connection(&client, &mut listener).await;
}

#[tokio::test(start_paused = true)]
async fn a_disconnect_while_idle_fails_no_call() {
    let (client, mut listener) = client_and_listener();
    let server = call_on_new_connection(&client, &mut listener).await;

    drop(server);
    listener.assert_no_attempt().await;
    call_on_new_connection(&client, &mut listener).await;
}

#[tokio::test(start_paused = true)]
async fn a_refused_connection_fails_the_call_and_the_next_call_tries_again() {
    let (client, mut listener) = client_and_listener();
    let call = spawn_call(&client, "refused");
    listener.refuse().await;

    assert!(matches!(call.await.unwrap(), Err(CallError::Connect(_))));
    call_on_new_connection(&client, &mut listener).await;
}

#[tokio::test(start_paused = true)]
async fn concurrent_calls_share_one_connection() {
    let (client, mut listener) = client_and_listener();
    let calls = [spawn_call(&client, "first"), spawn_call(&client, "second")];
    let mut server = listener.accept().await;
    let requests = [server.next_request().await, server.next_request().await];
    listener.assert_no_attempt().await;

    for request in &requests {
        server.reply(request, "done").await;
    }
    for call in calls {
        assert_eq!(call.await.unwrap(), Ok(json!("done")));
    }
}
