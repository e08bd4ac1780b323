//! Writers and readers share an event log in PostgreSQL.

use std::collections::HashSet;
use std::env;
use std::time::Duration;

use event_log::database::{Event, EventLog};
use job_queue_long_tests::{Postgres, chaos_duration, report, sleep, unix_time};
use tokio::time::Instant;

use super::{Group, RETRY_DELAY, SECOND, open_with_retries, sleep_up_to};

/// Reports the body of each event that it has appended.
#[tokio::test]
#[ignore = "the test below runs this in separate processes"]
async fn writer() {
    let log = open_with_retries(EventLog::open).await;
    loop {
        // All writers compete for the same stream, which changes every second.
        let stream = unix_time().as_secs().to_string();
        let body = format!("{:x}", fastrand::u64(..));

        if let Ok(events) = log.read_stream(&stream).await {
            let version = events.last().map_or(0, |event| event.version);
            if let Ok(true) = log.append(&stream, version, &[&body]).await {
                report(&body);
            }
        }
        sleep(Duration::from_millis(5)).await;
    }
}

/// Reports each event that it reads, starting after the last one that its predecessor reported.
#[tokio::test]
#[ignore = "the test below runs this in separate processes"]
async fn reader() {
    let log = open_with_retries(EventLog::open).await;
    let last_line = env::var("LAST_LINE").unwrap_or_default();
    let mut position = match last_line.split_once(' ') {
        Some((position, _body)) => position.parse().unwrap(),
        None => 0,
    };

    loop {
        let Ok(events) = log.read_after(position, SECOND).await else {
            sleep(RETRY_DELAY).await;
            continue;
        };
        for event in events {
            report(&describe(&event));
            position = event.position;
        }
    }
}

fn describe(event: &Event) -> String {
    format!("{} {}", event.position, event.body)
}

async fn read_whole_log(url: &str) -> Vec<Event> {
    let log = EventLog::open(url).await.unwrap();
    let mut all = Vec::<Event>::new();
    loop {
        let position = all.last().map_or(0, |event| event.position);
        let events = log.read_after(position, Duration::ZERO).await.unwrap();
        if events.is_empty() {
            return all;
        }
        all.extend(events);
    }
}

#[tokio::test]
async fn every_reader_sees_every_event_in_the_same_order() {
    let Some(mut postgres) = Postgres::start("the event log's chaos test").await else { return };
    let mut writers = Group::start("event_log::writer", postgres.url(), 3);
    let mut readers = Group::start("event_log::reader", postgres.url(), 3);
    let mut faults = 0;

    let end = Instant::now() + chaos_duration(15);
    while Instant::now() < end {
        match fastrand::u32(..30) {
            0 => postgres.crash_and_restart().await,
            1..15 => writers.inject_fault().await,
            _ => readers.inject_fault().await,
        }
        faults += 1;

        sleep_up_to(600).await;
        writers.collect_lines();
        readers.collect_lines();
    }
    writers.kill_all().await;
    readers.resume_all();

    let events = read_whole_log(&postgres.url()).await;
    let bodies: HashSet<_> = events.iter().map(|event| &event.body).collect();
    assert_eq!(bodies.len(), events.len(), "an event was appended twice");
    assert!(writers.all_lines().all(|body| bodies.contains(body)), "an event was lost");
    assert!(writers.all_lines().count() > 100, "too few events for a meaningful test");

    let expected: Vec<_> = events.iter().map(describe).collect();
    let deadline = Instant::now() + 60 * SECOND;
    while readers.members.iter().any(|reader| reader.lines.len() < expected.len()) {
        assert!(Instant::now() < deadline, "a reader has missed events");
        sleep(RETRY_DELAY).await;
        readers.collect_lines();
    }
    for reader in &readers.members {
        assert!(reader.lines == expected, "a reader missed, repeated or reordered events");
    }
    eprintln!("COUNT three readers agree on {} events despite {faults} faults", events.len());
}
