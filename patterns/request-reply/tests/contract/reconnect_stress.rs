//! A stress test of `ReconnectingClient` over real sockets.
//!
//! Several tasks share one client, while connecting fails, calls are cancelled and the server
//! resets connections, all at random. Every request is a random number, so the server can tell if
//! one arrives twice.
//!
//! It repeats short rounds for 0.1 seconds. Set `STRESS_SECONDS` for a longer run.

use std::collections::HashMap;
use std::env;
use std::future::pending;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use parking_lot::Mutex;
use request_reply::{CallError, ReconnectingClient, serve};
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::task::{JoinSet, yield_now};

use crate::support::with_timeout;

const CALLERS: usize = 4;
const CALLS_PER_CALLER: usize = 30;

/// The number of times that the server has seen each request.
type Received = Mutex<HashMap<Value, u32>>;

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn random_operations_never_resend_a_request_and_always_recover() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);
    while Instant::now() < end {
        with_timeout(run_round()).await;
    }
}

async fn run_round() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let received = Arc::new(Received::default());
    let server = tokio::spawn(run_server(listener, Arc::clone(&received)));

    let client = ReconnectingClient::new(move || async move {
        if one_in(4) {
            return Err(io::Error::from(ErrorKind::ConnectionRefused));
        }
        let connection = TcpStream::connect(address).await?;
        connection.set_nodelay(true)?;
        Ok(connection)
    });

    let mut callers = JoinSet::new();
    for _ in 0..CALLERS {
        callers.spawn(run_operations(client.clone(), Arc::clone(&received)));
    }
    callers.join_all().await;

    // A client that cannot recover fails the test by never leaving this loop.
    loop {
        let result = client.call(json!(fastrand::u64(..))).await;
        if result.is_ok() {
            break;
        }
        yield_now().await;
    }

    assert!(received.lock().values().all(|&times| times == 1), "a request was resent");
    server.abort();
}

async fn run_operations(client: ReconnectingClient, received: Arc<Received>) {
    for _ in 0..CALLS_PER_CALLER {
        let request = json!(fastrand::u64(..));
        if one_in(5) {
            // Poll the call once, and then cancel it.
            drop(client.call(request).now_or_never());
            continue;
        }

        match client.call(request.clone()).await {
            Ok(reply) => assert_eq!(reply, request),
            // This error guarantees that the request was not sent.
            Err(CallError::Connect(_)) => assert!(!received.lock().contains_key(&request)),
            Err(CallError::Closed(_)) => {}
            Err(error) => panic!("unexpected {error:?}"),
        }
    }
}

async fn run_server(listener: TcpListener, received: Arc<Received>) {
    let mut connections = JoinSet::new();
    loop {
        let (connection, _) = listener.accept().await.unwrap();
        connections.spawn(echo_until_crash(connection, Arc::clone(&received)));
    }
}

/// Echoes requests, but sometimes resets the connection instead of replying.
async fn echo_until_crash(connection: TcpStream, received: Arc<Received>) {
    connection.set_nodelay(true).unwrap();
    // Unlike an orderly close, a reset frees the port at once, so a long run cannot use them all.
    connection.set_zero_linger().unwrap();

    let crash = Notify::new();
    let server = serve(connection, async |request: Value| {
        *received.lock().entry(request.clone()).or_default() += 1;
        if one_in(20) {
            crash.notify_one();
            return pending().await;
        }
        request
    });
    tokio::select! {
        _ = server => {}
        () = crash.notified() => {}
    }
}

/// Returns `true` on one call in `calls`, on average.
fn one_in(calls: u8) -> bool {
    fastrand::u8(..calls) == 0
}
