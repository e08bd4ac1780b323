//! Publishers and subscribers share topics in Redis.

use std::collections::HashMap;
use std::time::Duration;

use job_queue_long_tests::{Redis, chaos_duration, report, sleep};
use pub_sub::redis::PubSub;
use tokio::time::Instant;

use super::{Group, open_with_retries, sleep_up_to};

/// A message is the publisher's random ID and a sequence number.
async fn open() -> PubSub<(u32, u32)> {
    open_with_retries(async |url| PubSub::open(url, "shop", 1_000).await).await
}

#[tokio::test]
#[ignore = "the test below runs this in separate processes"]
async fn publisher() {
    let topics = open().await;
    let id = fastrand::u32(..);
    let mut sequence = 0;
    loop {
        // After an error the message is repeated, although it may have been delivered.
        let result = topics.publish("orders", (id, sequence)).await;
        if result.is_ok() {
            sequence += 1;
        }
        sleep(Duration::from_millis(5)).await;
    }
}

/// Reports `PUBLISHER SEQUENCE` for each message, and `gap` when it is told that it missed some.
#[tokio::test]
#[ignore = "the test below runs this in separate processes"]
async fn subscriber() {
    let topics = open().await;
    let mut subscription = topics.subscribe("*").unwrap();
    // Messages that were published before the subscription are not delivered.
    report("gap");

    while let Some((missed, message)) = subscription.recv().await {
        if missed > 0 {
            report("gap");
        }
        let (publisher, sequence) = message.body;
        report(&format!("{publisher} {sequence}"));
    }
}

fn assert_no_unreported_gap(lines: &[String]) {
    let mut last_sequences = HashMap::new();
    for line in lines {
        if line == "gap" {
            last_sequences.clear();
            continue;
        }

        let (publisher, sequence) = line.split_once(' ').unwrap();
        let sequence: u32 = sequence.parse().unwrap();
        if let Some(last) = last_sequences.insert(publisher, sequence) {
            assert!(sequence == last || sequence == last + 1, "{sequence} came after {last}");
        }
    }
}

#[tokio::test]
async fn subscribers_are_told_about_every_gap() {
    let Some(mut redis) = Redis::start("the chaos test of pub-sub") else { return };
    let mut publishers = Group::start("pub_sub::publisher", redis.url(), 2);
    let mut subscribers = Group::start("pub_sub::subscriber", redis.url(), 3);
    let mut faults = 0;

    let end = Instant::now() + chaos_duration(15);
    while Instant::now() < end {
        match fastrand::u32(..30) {
            0 | 1 => redis.crash_and_restart(),
            2..10 => publishers.inject_fault().await,
            _ => subscribers.inject_fault().await,
        }
        faults += 1;

        sleep_up_to(600).await;
        subscribers.collect_lines();
    }

    for subscriber in &subscribers.members {
        assert_no_unreported_gap(&subscriber.lines);
    }
    let gaps = subscribers.all_lines().filter(|line| *line == "gap").count();
    let messages = subscribers.all_lines().count() - gaps;
    assert!(messages > 100, "too few messages for a meaningful test");
    eprintln!("COUNT {messages} messages and {gaps} reported gaps during {faults} faults");
}
