//! Tests against the Redis server at `REDIS_URL`. Each `PubSub` has its own connections, so it
//! behaves like a separate process.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;
use std::{env, process};

use pub_sub::redis::{PubSub, Subscriber};
use redis::Commands as _;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, Notify};
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for a message that may have been lost, before publishing another.
const RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// `CLIENT KILL` disconnects the listeners of all tests, so they take turns.
static SERVER: Mutex<()> = Mutex::const_new(());

fn redis_url() -> Option<String> {
    let url = env::var("REDIS_URL").ok();
    if url.is_none() {
        println!("SKIP: set REDIS_URL to test the Redis variant");
    }
    url
}

fn connect(url: &str) -> redis::Connection {
    redis::Client::open(url).unwrap().get_connection().unwrap()
}

/// Returns the number of missed messages and the body of the next one.
async fn receive(subscriber: &mut Subscriber<u64>) -> (u64, u64) {
    let received = timeout(TIMEOUT, subscriber.recv()).await.expect("no message arrived");
    let (missed, message) = received.expect("the subscription ended");
    (missed, message.body)
}

/// Returns the body of the next message, which must not follow a gap.
async fn next(subscriber: &mut Subscriber<u64>) -> u64 {
    let (missed, body) = receive(subscriber).await;
    assert_eq!(missed, 0);
    body
}

#[tokio::test]
async fn processes_share_topics_and_report_lost_messages() {
    let Some(url) = redis_url() else { return };
    let _turn = SERVER.lock().await;
    let name = format!("test:{}", process::id());
    let shop = PubSub::open(&url, &name, 100).await.unwrap();
    let office = PubSub::open(&url, &name, 100).await.unwrap();
    let mut admin = connect(&url);

    messages_reach_every_process(&shop, &office).await;

    let mut subscriber = office.subscribe("*").unwrap();
    a_disconnect_is_reported(&shop, &mut subscriber, &mut admin).await;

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

async fn a_disconnect_is_reported(
    publisher: &PubSub<u64>,
    subscriber: &mut Subscriber<u64>,
    admin: &mut redis::Connection,
) {
    redis::cmd("CLIENT").arg(&["KILL", "TYPE", "pubsub"]).exec(admin).unwrap();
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

/// This is what a listener sees when its server becomes a replica of one that was behind.
#[tokio::test]
async fn a_counter_that_is_set_back_is_reported_and_hides_no_message() {
    let Some(url) = redis_url() else { return };
    let _turn = SERVER.lock().await;
    let name = format!("test:set back:{}", process::id());
    let shop = PubSub::open(&url, &name, 100).await.unwrap();
    let mut subscriber = shop.subscribe("*").unwrap();
    shop.publish("orders", 1).await.unwrap();
    assert_eq!(next(&mut subscriber).await, 1);

    // With the first ID the numbers happen to line up, and with the second they go backwards.
    for id in ["2@0", "1@0"] {
        connect(&url).set::<_, _, ()>(&name, format!("1 {id}")).unwrap();
        shop.publish("orders", 2).await.unwrap();
        assert_eq!(receive(&mut subscriber).await, (1, 2));
    }
}

#[tokio::test]
async fn messages_that_cannot_be_decoded_are_counted() {
    let Some(url) = redis_url() else { return };
    let _turn = SERVER.lock().await;
    let name = format!("test:undecodable:{}", process::id());
    let old = PubSub::<u64>::open(&url, &name, 100).await.unwrap();
    let new = PubSub::<String>::open(&url, &name, 100).await.unwrap();
    let mut orders = old.subscribe("orders").unwrap();
    let mut refunds = old.subscribe("refunds").unwrap();

    new.publish("orders", "three".to_owned()).await.unwrap();
    old.publish("orders", 3).await.unwrap();
    old.publish("refunds", 4).await.unwrap();
    assert_eq!(receive(&mut orders).await, (1, 3));
    assert_eq!(receive(&mut refunds).await, (0, 4), "its topic was not affected");

    connect(&url).publish::<_, _, ()>(&name, "2 in a later format").unwrap();
    old.publish("refunds", 5).await.unwrap();
    assert_eq!(receive(&mut refunds).await, (1, 5));
    assert_eq!(old.undecodable(), 2);
}

#[tokio::test]
async fn a_key_in_an_unknown_format_is_refused_and_left_alone() {
    let Some(url) = redis_url() else { return };
    let _turn = SERVER.lock().await;
    let name = format!("test:format:{}", process::id());
    let running = PubSub::open(&url, &name, 100).await.unwrap();
    connect(&url).set_ex::<_, _, ()>(&name, "2 1@0", 600).unwrap();

    let on_open = PubSub::<u64>::open(&url, &name, 100).await.unwrap_err();
    for error in [on_open, running.publish("orders", 1).await.unwrap_err()] {
        assert!(error.to_string().contains("format version 1"), "{error}");
    }
    assert_eq!(connect(&url).get::<_, String>(&name).unwrap(), "2 1@0");
}

#[tokio::test]
async fn stalled_connections_are_replaced() {
    let Some(url) = redis_url() else { return };
    let _turn = SERVER.lock().await;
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
