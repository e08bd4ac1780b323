//! Tests pub-sub on a Redis primary with a replica, while processes and servers fail.
//!
//! In the chaos test, each publisher and subscriber is a process that runs one of the ignored tests
//! in this file. Publishers number their messages, and subscribers report what they receive. Messages
//! may be lost, but a subscriber must be told whenever that happens.

use std::collections::HashMap;
use std::ops::Range;
use std::time::Duration;

use pub_sub::redis::{PubSub, Received};
use serde_json::{Value, json};
use test_support::{
    ReplicatedRedis, chaos_duration, open_with_retries, report, sleep, unix_time, wait_until,
};
use tokio::time::{Instant, timeout};

use crate::chaos::{Group, MAX_OVERTIME, SECOND, sleep_up_to};

/// The publisher's random ID, a sequence number, and the time of sending in milliseconds.
type Body = (u32, u32, u64);

/// The line that a subscriber reports when it is told that it has missed messages.
const GAP: &str = "gap";
/// The chaos continues until the subscribers have received this number of messages.
const MIN_MESSAGES: usize = 50;

/// What the check remembers about the latest message from a publisher.
struct Seen {
    sequence: u32,
    sent: u64,
}

fn now_millis() -> u64 {
    unix_time().as_millis() as u64
}

/// Publishes numbered messages. One in fifty has a format that the subscribers cannot decode, as if
/// the publisher were a newer version.
#[tokio::test]
#[ignore = "the test below runs this in separate processes"]
async fn publisher() {
    let topics =
        open_with_retries(async |url| PubSub::<Value>::open(url, "shop", 1_000).await).await;
    let id = fastrand::u32(..);
    let mut sequence = 0;
    loop {
        let body = if sequence % 50 == 49 {
            json!({ "id": id })
        } else {
            json!([id, sequence, now_millis()])
        };
        // After an error the message is repeated, although it may have been delivered.
        let result = topics.publish("orders", body).await;
        if result.is_ok() {
            sequence += 1;
        }
        sleep(Duration::from_millis(25)).await;
    }
}

/// Reports the body of each message, and [`GAP`] when it is told that it missed some.
#[tokio::test]
#[ignore = "the test below runs this in separate processes"]
async fn subscriber() {
    let topics =
        open_with_retries(async |url| PubSub::<Body>::open(url, "shop", 1_000).await).await;
    let mut subscription = topics.subscribe("orders").unwrap();
    // Messages that were published before the subscription are not delivered.
    report(GAP);

    while let Some(Received { missed, message }) = subscription.recv().await {
        if missed > 0 {
            report(GAP);
        }
        report(&json!(message.body).to_string());
    }
}

fn count_messages(subscribers: &Group) -> usize {
    subscribers.all_lines().filter(|line| *line != GAP).count()
}

/// Counts the gaps in one subscriber's messages that it was not told about.
///
/// Redis acknowledges a message before the replica has it. If no subscriber has it either, promoting
/// the replica leaves no trace of it. So such a gap is allowed during `promotions`, which are in
/// milliseconds. Any other unreported gap fails the test.
fn count_unreported_gaps(lines: &[String], promotions: &[Range<u64>]) -> usize {
    let mut unreported = 0;
    let mut latest = HashMap::new();
    for line in lines {
        if line == GAP {
            latest.clear();
            continue;
        }

        let (publisher, sequence, sent): Body = serde_json::from_str(line).unwrap();
        let previous = latest.insert(publisher, Seen { sequence, sent });
        let Some(last) = previous else { continue };
        // A publisher repeats a message after an error, so a duplicate is fine.
        if sequence == last.sequence || sequence == last.sequence + 1 {
            continue;
        }

        let spans_promotion =
            promotions.iter().any(|time| last.sent <= time.end && time.start <= sent);
        let is_allowed = sequence > last.sequence && spans_promotion;
        assert!(is_allowed, "{sequence} came after {}", last.sequence);
        unreported += 1;
    }
    unreported
}

#[tokio::test(flavor = "multi_thread")]
async fn publishing_resumes_when_the_primary_becomes_a_replica() {
    let Some(mut redis) = ReplicatedRedis::start("pub-sub in a switchover").await else { return };
    let topics = PubSub::open(&redis.url(), "shop", 10).await.unwrap();
    let mut subscription = topics.subscribe("*").unwrap();

    redis.switch_over().await;
    topics.publish("orders", 1).await.expect_err("the old connection is read-only");
    wait_until("a message is published", async || topics.publish("orders", 2).await.is_ok()).await;
    let Received { message, .. } =
        timeout(60 * SECOND, subscription.recv()).await.unwrap().unwrap();
    assert_eq!(message.body, 2);

    let error = PubSub::<u32>::open(&redis.replica.url(), "shop", 10).await.unwrap_err();
    assert_eq!(error.code(), Some("READONLY"));
}

#[tokio::test(flavor = "multi_thread")]
async fn subscribers_are_told_about_every_gap() {
    let Some(mut redis) = ReplicatedRedis::start("pub-sub under chaos").await else { return };
    let mut publishers = Group::start("pub_sub::chaos::publisher", redis.url(), 2);
    let mut subscribers = Group::start("pub_sub::chaos::subscriber", redis.url(), 3);
    // This process is never restarted, so it has to recover from every fault by itself.
    let topics = PubSub::<Body>::open(&redis.url(), "shop", 10).await.unwrap();
    let mut faults = 0;
    let mut promotions = Vec::new();

    let end = Instant::now() + chaos_duration(6);
    while Instant::now() < end || count_messages(&subscribers) < MIN_MESSAGES {
        assert!(end.elapsed() < MAX_OVERTIME, "too few messages for a meaningful test");
        match fastrand::u32(..30) {
            0..3 => {
                let start = now_millis();
                let promoted = redis.inject_fault().await;
                if promoted {
                    promotions.push(start..now_millis());
                }
            }
            3..10 => publishers.inject_fault().await,
            _ => subscribers.inject_fault().await,
        }
        faults += 1;

        sleep_up_to(SECOND).await;
        subscribers.collect_lines();
    }

    let mut probes = topics.subscribe("probes").unwrap();
    wait_until("a message makes the round trip", async || {
        let published = topics.publish("probes", Body::default()).await;
        if published.is_err() {
            return false;
        }
        timeout(SECOND, probes.recv()).await.is_ok()
    })
    .await;

    let mut unreported = 0;
    for subscriber in &subscribers.members {
        unreported += count_unreported_gaps(&subscriber.lines, &promotions);
    }
    let messages = count_messages(&subscribers);
    let gaps = subscribers.all_lines().count() - messages;
    eprintln!("COUNT {messages} messages and {gaps} reported gaps during {faults} faults");
    eprintln!("COUNT {unreported} unreported gaps during {} promotions", promotions.len());
}
