//! A stress test of publish/subscribe on real threads.
//!
//! Publishers send numbered messages to random topics while other tasks keep subscribing and
//! unsubscribing. One subscriber stays, and must receive every message in its publisher's order.
//!
//! It repeats short rounds for 0.1 seconds. Set `STRESS_SECONDS` for a longer run.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.

use std::env;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use tokio::task::{JoinSet, yield_now};
use tokio::time::timeout;

use super::variant::{PubSub, Received, Subscriber};

const PUBLISHERS: usize = 2;
const MESSAGES: usize = 100;
const TOPICS: [&str; 3] = ["a/x", "a/y", "a/y/z"];
const PATTERNS: [&str; 5] = ["*", "a/*", "a/y/*", "a/x", "a/y"];

struct Body {
    publisher: usize,
    sequence: usize,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn random_operations_keep_each_publishers_order_and_lose_nothing() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);
    while Instant::now() < end {
        timeout(Duration::from_mins(1), run_round()).await.expect("a task hangs");
    }
}

async fn run_round() {
    // The capacity holds all messages, so none may be missed.
    let pub_sub = PubSub::new(PUBLISHERS * MESSAGES);
    let mut tasks = JoinSet::new();
    tasks.spawn(expect_every_message(pub_sub.subscribe("a/*").unwrap()));
    for publisher in 0..PUBLISHERS {
        tasks.spawn(publish(pub_sub.clone(), publisher));
        tasks.spawn(subscribe_and_leave(pub_sub.clone()));
    }

    drop(pub_sub);
    tasks.join_all().await;
}

async fn publish(pub_sub: PubSub<Body>, publisher: usize) {
    for sequence in 0..MESSAGES {
        pub_sub.publish(fastrand::choice(TOPICS).unwrap(), Body { publisher, sequence });
        if fastrand::bool() {
            yield_now().await;
        }
    }
}

async fn subscribe_and_leave(pub_sub: PubSub<Body>) {
    for _ in 0..MESSAGES {
        let pattern = fastrand::choice(PATTERNS).unwrap();
        let mut subscriber = pub_sub.subscribe(pattern).unwrap();
        yield_now().await;

        let received = subscriber.recv().now_or_never().flatten();
        if let Some(Received { message, .. }) = received {
            assert!(message.topic.starts_with(pattern.trim_end_matches('*')));
        }
    }
}

async fn expect_every_message(mut subscriber: Subscriber<Body>) {
    let mut received = [0; PUBLISHERS];
    while let Some(Received { missed, message }) = subscriber.recv().await {
        let Body { publisher, sequence } = message.body;
        assert_eq!(missed, 0);
        assert_eq!(sequence, received[publisher]);
        received[publisher] += 1;
    }
    assert_eq!(received, [MESSAGES; PUBLISHERS]);
}
