//! Publishers and subscribers share topics in Redis.

use std::collections::HashMap;
use std::ops::Range;
use std::time::Duration;

use pub_sub::redis::PubSub;
use serde_json::{Value, json};
use test_support::{
    ReplicatedRedis, chaos_duration, open_with_retries, report, sleep, unix_time, wait_until,
};
use tokio::time::{Instant, timeout};

use super::{Group, SECOND, sleep_up_to};

/// The publisher's random ID, a sequence number, and the time of sending in milliseconds.
type Body = (u32, u32, u64);

fn now() -> u64 {
    unix_time().as_millis() as u64
}

/// This is a newer version than the subscribers, which cannot decode one message in fifty.
#[tokio::test]
#[ignore = "the test below runs this in separate processes"]
async fn publisher() {
    let topics =
        open_with_retries(async |url| PubSub::<Value>::open(url, "shop", 1_000).await).await;
    let id = fastrand::u32(..);
    let mut sequence = 0;
    loop {
        let body =
            if sequence % 50 == 49 { json!({ "id": id }) } else { json!([id, sequence, now()]) };
        // After an error the message is repeated, although it may have been delivered.
        let result = topics.publish("orders", body).await;
        if result.is_ok() {
            sequence += 1;
        }
        sleep(Duration::from_millis(25)).await;
    }
}

/// Reports the body of each message, and `gap` when it is told that it missed some.
#[tokio::test]
#[ignore = "the test below runs this in separate processes"]
async fn subscriber() {
    let topics =
        open_with_retries(async |url| PubSub::<Body>::open(url, "shop", 1_000).await).await;
    let mut subscription = topics.subscribe("orders").unwrap();
    // Messages that were published before the subscription are not delivered.
    report("gap");

    while let Some((missed, message)) = subscription.recv().await {
        if missed > 0 {
            report("gap");
        }
        report(&json!(message.body).to_string());
    }
}

fn count_messages(subscribers: &Group) -> usize {
    subscribers.all_lines().filter(|line| *line != "gap").count()
}

/// Redis acknowledges a message before the replica has it. If no subscriber has it either, a
/// promotion leaves no trace of it. Any other unreported gap fails the test.
fn count_unreported_gaps(lines: &[String], promotions: &[Range<u64>]) -> usize {
    let mut unreported = 0;
    let mut latest = HashMap::new();
    for line in lines {
        if line == "gap" {
            latest.clear();
            continue;
        }

        let (publisher, sequence, sent): Body = serde_json::from_str(line).unwrap();
        let previous = latest.insert(publisher, (sequence, sent));
        let Some((last, last_sent)) = previous else { continue };
        if sequence == last || sequence == last + 1 {
            continue;
        }

        let spans_promotion =
            promotions.iter().any(|time| last_sent <= time.end && time.start <= sent);
        assert!(sequence > last && spans_promotion, "{sequence} came after {last}");
        unreported += 1;
    }
    unreported
}

#[tokio::test(flavor = "multi_thread")]
async fn publishing_resumes_when_the_primary_becomes_a_replica() {
    let mut redis = ReplicatedRedis::start().await;
    let topics = PubSub::open(&redis.url(), "shop", 10).await.unwrap();
    let mut subscription = topics.subscribe("*").unwrap();

    redis.switch_over().await;
    topics.publish("orders", 1).await.expect_err("the old connection is read-only");
    wait_until("a message is published", async || topics.publish("orders", 2).await.is_ok()).await;
    let (_, message) = timeout(60 * SECOND, subscription.recv()).await.unwrap().unwrap();
    assert_eq!(message.body, 2);

    let error = PubSub::<u32>::open(&redis.replica.url(), "shop", 10).await.unwrap_err();
    assert_eq!(error.code(), Some("READONLY"));
}

#[tokio::test(flavor = "multi_thread")]
async fn subscribers_are_told_about_every_gap() {
    let mut redis = ReplicatedRedis::start().await;
    let mut publishers = Group::start("pub_sub::publisher", redis.url(), 2);
    let mut subscribers = Group::start("pub_sub::subscriber", redis.url(), 3);
    // This process is never restarted, so it has to recover from every fault by itself.
    let topics = PubSub::<Body>::open(&redis.url(), "shop", 10).await.unwrap();
    let mut faults = 0;
    let mut promotions = Vec::new();

    let end = Instant::now() + chaos_duration(6);
    while Instant::now() < end || count_messages(&subscribers) < 50 {
        assert!(end.elapsed() < 120 * SECOND, "too few messages for a meaningful test");
        match fastrand::u32(..30) {
            0..3 => {
                let start = now();
                let promoted = redis.inject_fault().await;
                if promoted {
                    promotions.push(start..now());
                }
            }
            3..10 => publishers.inject_fault().await,
            _ => subscribers.inject_fault().await,
        }
        faults += 1;

        sleep_up_to(1_000).await;
        subscribers.collect_lines();
    }

    let mut probes = topics.subscribe("probes").unwrap();
    wait_until("a message makes the round trip", async || {
        topics.publish("probes", (0, 0, 0)).await.is_ok()
            && timeout(SECOND, probes.recv()).await.is_ok()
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
