//! Tests the cancel safety of pub-sub on Redis.
//!
//! Each test runs once for every point at which the call in `cancel_anywhere` can be dropped, which
//! then returns `None`. `.transpose().unwrap()` accepts that, but not a call that finished with an
//! error.

use cancel_anywhere::cancel_anywhere;
use pub_sub::redis::{PubSub, Received};
use test_support::sleep;

use crate::chaos::RETRY_DELAY;
use crate::redis_checker::{connect, holds_on_redis};

/// The number of messages that a subscriber can fall behind.
const CAPACITY: usize = 10;

async fn wait_until_all_other_connections_are_closed(url: &str) {
    let mut connection = connect(url).await;
    loop {
        let list = redis::cmd("CLIENT").arg("LIST").query_async::<String>(&mut connection).await;
        let connections = list.unwrap().lines().count();
        if connections == 1 {
            return;
        }
        sleep(RETRY_DELAY).await;
    }
}

#[test]
fn a_cancelled_open_of_a_pub_sub_closes_its_connections() {
    holds_on_redis(async |url| {
        cancel_anywhere(PubSub::<u32>::open(url, "shop", CAPACITY)).await.transpose().unwrap();
        wait_until_all_other_connections_are_closed(url).await;
    });
}

#[test]
fn a_cancelled_publish_delivers_its_message_at_most_once_and_leaves_no_gap() {
    holds_on_redis(async |url| {
        let pub_sub = PubSub::open(url, "shop", CAPACITY).await.unwrap();
        let mut subscriber = pub_sub.subscribe("orders").unwrap();
        let published = cancel_anywhere(pub_sub.publish("orders", 1)).await.transpose().unwrap();
        pub_sub.publish("orders", 2).await.unwrap();

        let mut bodies = Vec::new();
        while bodies.last() != Some(&2) {
            let Received { missed, message } = subscriber.recv().await.unwrap();
            assert_eq!(missed, 0);
            bodies.push(message.body);
        }
        assert!(bodies == [1, 2] || (bodies == [2] && published.is_none()), "{bodies:?}");
    });
}

#[test]
fn a_cancelled_recv_loses_no_message_from_redis() {
    holds_on_redis(async |url| {
        let pub_sub = PubSub::open(url, "shop", CAPACITY).await.unwrap();
        let mut subscriber = pub_sub.subscribe("orders").unwrap();
        let publisher = pub_sub.clone();
        tokio::spawn(async move { publisher.publish("orders", 7).await.unwrap() });

        let mut received = None;
        while received.is_none() {
            received = cancel_anywhere(subscriber.recv()).await;
        }
        let Received { missed, message } = received.flatten().unwrap();
        assert_eq!(missed, 0);
        assert_eq!(message.body, 7);
    });
}
