//! Tests against the Redis server at `REDIS_URL`. Each `PubSub` has its own connections, so it
//! behaves like a separate process.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;
use std::{env, process};

use pub_sub::redis::{PubSub, Subscriber};
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for a message that may have been lost, before publishing another.
const RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// Returns the body of the next message, which must not follow a gap.
async fn next(subscriber: &mut Subscriber<u64>) -> u64 {
    let received = timeout(TIMEOUT, subscriber.recv()).await.expect("no message arrived");
    let (missed, message) = received.expect("the subscription ended");
    assert_eq!(missed, 0);
    message.body
}

/// The steps share one test because `CLIENT KILL` would disturb tests that run in parallel.
#[tokio::test]
async fn processes_share_topics_and_report_lost_messages() {
    let Ok(url) = env::var("REDIS_URL") else {
        println!("SKIP topics in Redis: set REDIS_URL to run this test");
        return;
    };
    let name = format!("test:{}", process::id());
    let shop = PubSub::open(&url, &name, 100).await.unwrap();
    let office = PubSub::open(&url, &name, 100).await.unwrap();
    let mut admin = redis::Client::open(url).unwrap().get_connection().unwrap();

    messages_reach_every_process(&shop, &office).await;

    let mut subscriber = office.subscribe("*").unwrap();
    a_disconnect_is_reported(&shop, &mut subscriber, &mut admin).await;
    a_counter_rollback_is_reported(&shop, &mut subscriber, &mut admin, &name).await;

    drop(office);
    while let Some((missed, _)) = timeout(TIMEOUT, subscriber.recv()).await.unwrap() {
        assert_eq!(missed, 0);
    }
}

async fn messages_reach_every_process(shop: &PubSub<u64>, office: &PubSub<u64>) {
    let mut europe = office.subscribe("orders/eu").unwrap();
    let mut remote = office.subscribe("*").unwrap();
    let mut local = shop.subscribe("orders/*").unwrap();
    assert!(office.subscribe("orders*").is_err());

    shop.publish("orders/us", 1).await.unwrap();
    shop.publish("orders/eu", 2).await.unwrap();

    assert_eq!(next(&mut europe).await, 2);
    for subscriber in [&mut remote, &mut local] {
        assert_eq!(next(subscriber).await, 1);
        assert_eq!(next(subscriber).await, 2);
    }
}

fn disconnect_listeners(admin: &mut redis::Connection) {
    redis::cmd("CLIENT").arg(&["KILL", "TYPE", "pubsub"]).exec(admin).unwrap();
}

async fn a_disconnect_is_reported(
    publisher: &PubSub<u64>,
    subscriber: &mut Subscriber<u64>,
    admin: &mut redis::Connection,
) {
    disconnect_listeners(admin);
    for number in 0..1_000 {
        publisher.publish("orders/eu", number).await.unwrap();
        let Ok(received) = timeout(RETRY_INTERVAL, subscriber.recv()).await else { continue };

        let (missed, message) = received.unwrap();
        assert!(missed > 0);
        assert_eq!(missed, message.body, "all earlier messages were lost");
        for later in message.body + 1..=number {
            assert_eq!(next(subscriber).await, later);
        }
        return;
    }
    panic!("the listener did not reconnect");
}

/// Simulates a restore from an older copy: new messages reuse the numbers of the lost ones.
async fn a_counter_rollback_is_reported(
    publisher: &PubSub<u64>,
    subscriber: &mut Subscriber<u64>,
    admin: &mut redis::Connection,
    name: &str,
) {
    disconnect_listeners(admin);
    for _ in 0..1_000 {
        publisher.publish("orders/eu", 0).await.unwrap();
        redis::cmd("DECR").arg(name).exec(admin).unwrap();
        let Ok(received) = timeout(RETRY_INTERVAL, subscriber.recv()).await else { continue };

        let (missed, _) = received.unwrap();
        assert!(missed > 0);
        return;
    }
    panic!("the listener did not reconnect");
}

#[tokio::test]
async fn stalled_connections_are_replaced() {
    let Ok(url) = env::var("REDIS_URL") else {
        println!("SKIP stalled connections: set REDIS_URL to run this test");
        return;
    };
    let (_scheme, rest) = url.split_once("://").unwrap();
    let without_password = rest.rsplit('@').next().unwrap();
    let server = without_password.split('/').next().unwrap();

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxy_url = url.replace(server, &listener.local_addr().unwrap().to_string());
    let stall = Arc::new(Notify::new());
    tokio::spawn(run_proxy(listener, server.to_owned(), Arc::clone(&stall)));

    let name = format!("test:stalled:{}", process::id());
    let shop = PubSub::open(&proxy_url, &name, 100).await.unwrap();
    let mut subscriber = shop.subscribe("*").unwrap();
    stall.notify_waiters();
    assert!(shop.publish("orders", 0).await.is_err());

    let recover = async {
        loop {
            shop.publish("orders", 1).await.unwrap();
            if let Ok(received) = timeout(10 * RETRY_INTERVAL, subscriber.recv()).await {
                return received.unwrap();
            }
        }
    };
    let (missed, _) = timeout(3 * TIMEOUT, recover).await.expect("the listener did not reconnect");
    assert!(missed > 0);
}

/// Forwards connections to `server`. On `stall`, the open ones go silent without being closed.
async fn run_proxy(listener: TcpListener, server: String, stall: Arc<Notify>) {
    loop {
        let (mut client, _) = listener.accept().await.unwrap();
        let server = server.clone();
        let stall = Arc::clone(&stall);
        tokio::spawn(async move {
            let mut server = TcpStream::connect(server).await.unwrap();
            tokio::select! {
                _ = copy_bidirectional(&mut client, &mut server) => {}
                () = stall.notified() => pending().await,
            }
        });
    }
}
