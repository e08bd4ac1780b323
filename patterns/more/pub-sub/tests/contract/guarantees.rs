//! Tests of in-memory publish/subscribe, one per guarantee.
//!
//! They need no runtime. `now_or_never` polls a future once, and `tokio_test::task::spawn` wraps a
//! future so that a test can poll it by hand and see whether it was woken.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.

use futures_util::FutureExt;
use tokio_test::{assert_pending, assert_ready, task::spawn};

use super::variant::{PubSub, Received, Subscriber};

/// Returns the messages that are waiting, each as `topic=body`.
fn drain(subscriber: &mut Subscriber<u32>) -> Vec<String> {
    let mut received = Vec::new();
    while let Some(Some(Received { missed, message })) = subscriber.recv().now_or_never() {
        assert_eq!(missed, 0);
        received.push(format!("{}={}", message.topic, message.body));
    }
    received
}

#[test]
fn a_subscriber_receives_the_topics_that_match_its_pattern() {
    let pub_sub = PubSub::new(10);
    let mut europe = pub_sub.subscribe("orders/eu").unwrap();
    let mut parent = pub_sub.subscribe("orders").unwrap();
    let mut children = pub_sub.subscribe("orders/*").unwrap();
    let mut everything = pub_sub.subscribe("*").unwrap();

    pub_sub.publish("orders/eu", 1);
    pub_sub.publish("orders/us", 2);
    pub_sub.publish("orders/eu/7", 3);
    pub_sub.publish("orders", 4);
    pub_sub.publish("prices", 5);

    assert_eq!(drain(&mut europe), ["orders/eu=1"]);
    assert_eq!(drain(&mut parent), ["orders=4"]);
    assert_eq!(drain(&mut children), ["orders/eu=1", "orders/us=2", "orders/eu/7=3"]);
    assert_eq!(drain(&mut everything).len(), 5);
}

#[test]
fn a_misplaced_wildcard_is_rejected() {
    let pub_sub = PubSub::<u32>::new(10);
    for pattern in ["ord*", "*/eu", "orders/*/7", "**", "orders/**"] {
        let error = pub_sub.subscribe(pattern).unwrap_err().to_string();
        assert!(error.starts_with(&format!("invalid pattern `{pattern}`")), "{error}");
    }
}

#[test]
fn a_topic_that_looks_like_a_pattern_is_delivered_once() {
    let pub_sub = PubSub::new(10);
    let mut children = pub_sub.subscribe("a/*").unwrap();
    let mut everything = pub_sub.subscribe("*").unwrap();

    pub_sub.publish("a/*", 1);
    pub_sub.publish("*", 2);

    assert_eq!(drain(&mut children), ["a/*=1"]);
    assert_eq!(drain(&mut everything), ["a/*=1", "*=2"]);
}

#[test]
fn a_subscriber_waits_for_the_next_message() {
    let pub_sub = PubSub::new(10);
    // This message is not delivered, because it predates the subscription.
    pub_sub.publish("news", 1);
    let mut subscriber = pub_sub.subscribe("news").unwrap();
    let mut waiter = spawn(subscriber.recv());
    assert_pending!(waiter.poll());

    pub_sub.publish("news", 2);
    assert!(waiter.is_woken());
    drop(waiter);
    assert_eq!(drain(&mut subscriber), ["news=2"]);
}

#[test]
fn dropping_the_last_clone_ends_all_subscriptions() {
    let pub_sub = PubSub::new(10);
    let mut up_to_date = pub_sub.subscribe("news").unwrap();
    let mut behind = pub_sub.subscribe("*").unwrap();
    let last_clone = pub_sub.clone();
    drop(pub_sub);

    last_clone.publish("news", 1);
    assert_eq!(drain(&mut up_to_date), ["news=1"]);
    let mut waiter = spawn(up_to_date.recv());
    assert_pending!(waiter.poll());

    drop(last_clone);
    assert!(waiter.is_woken());
    assert_eq!(assert_ready!(waiter.poll()), None);

    // A subscriber that is behind gets its remaining messages before the end.
    assert_eq!(drain(&mut behind), ["news=1"]);
    assert_eq!(behind.recv().now_or_never(), Some(None));
}

#[test]
fn a_slow_subscriber_learns_how_many_messages_it_missed() {
    let pub_sub = PubSub::new(10);
    let mut slow = pub_sub.subscribe("news").unwrap();
    for number in 0..100 {
        pub_sub.publish("news", number);
    }

    let Received { missed, message } = slow.recv().now_or_never().flatten().unwrap();
    assert_eq!(missed, 90);
    assert_eq!(message.body, 90);
}

/// The map of topics is private, but it would show in the `Debug` output.
#[test]
fn topics_without_subscribers_do_not_accumulate() {
    let pub_sub = PubSub::new(10);
    let empty = format!("{pub_sub:?}");
    for number in 0..100 {
        drop(pub_sub.subscribe(&format!("orders/{number}")).unwrap());
        pub_sub.publish(&format!("prices/{number}"), 1);
    }

    assert_eq!(format!("{pub_sub:?}"), empty);
}

#[test]
#[should_panic(expected = "a capacity of at least 1")]
fn a_capacity_of_zero_panics() {
    PubSub::<u32>::new(0);
}
