//! A chaos test in which writers and readers share an event log while processes and servers crash.
//!
//! Each writer and reader is a process that runs one of the ignored tests in this file, and reports
//! what it has done to the parent. At the end, every acknowledged event must be in the log exactly
//! once, and every reader must have seen the whole log in order.

use std::collections::HashSet;
use std::env;
use std::time::Duration;

use event_log::database::{AppendError, Event, EventLog};
use sqlx::Error;
use test_support::sql::Deployment;
use test_support::{chaos_duration, open_with_retries, report, sleep, unix_time, wait_until};
use tokio::time::Instant;

use crate::chaos::{Group, MAX_OVERTIME, RETRY_DELAY, SECOND, sleep_up_to};

const WRITE_INTERVAL: Duration = Duration::from_millis(200);
/// The chaos continues until the writers have appended this number of events.
const MIN_EVENTS: usize = 50;

/// Reports the body of each event that it has appended.
#[tokio::test]
#[ignore = "the tests below run this in separate processes"]
async fn writer() {
    let log = open_with_retries(EventLog::open).await;
    loop {
        // All writers compete for the same stream, which changes every second.
        let stream = unix_time().as_secs().to_string();
        let body = format!("{:x}", fastrand::u64(..));

        if let Ok(events) = log.read_stream(&stream).await {
            let version = events.last().map_or(0, |event| event.version);
            let result = log.append(&stream, version, &[&body]).await;
            if result.is_ok() {
                report(&body);
            }
        }
        sleep(WRITE_INTERVAL).await;
    }
}

/// Does the same with the blocking variant, which shares the async one's SQLite file.
#[tokio::test]
#[ignore = "the tests below run this in separate processes"]
async fn blocking_writer() {
    let open = async |url: &str| event_log::EventLog::open(url.trim_start_matches("sqlite:"));
    let log = open_with_retries(open).await;
    loop {
        let stream = unix_time().as_secs().to_string();
        let body = format!("{:x}", fastrand::u64(..));
        let events = log.read_stream(&stream).unwrap_or_default();
        let version = events.last().map_or(0, |event| event.version);
        let result = log.append(&stream, version, &[&body]);
        if result.is_ok() {
            report(&body);
        }
        sleep(WRITE_INTERVAL).await;
    }
}

/// Reports each event that it reads, starting after the last one that its predecessor reported.
#[tokio::test]
#[ignore = "the tests below run this in separate processes"]
async fn reader() {
    let log = open_with_retries(EventLog::open).await;
    let last_line = env::var("LAST_LINE").unwrap_or_default();
    let mut position = match last_line.split_once(' ') {
        Some((position, _body)) => position.parse().unwrap(),
        None => 0,
    };

    loop {
        let events = match log.read_after(position, SECOND).await {
            Ok(events) => events,
            Err(Error::InvalidArgument(message)) => {
                // This is not an outage. The line matches no event, so the test fails.
                report(&format!("0 {message}"));
                return;
            }
            Err(_outage) => {
                sleep(WRITE_INTERVAL).await;
                continue;
            }
        };
        for event in events {
            report(&describe(&event));
            position = event.position;
        }
    }
}

/// Returns the line that a reader reports for an event.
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

async fn run_chaos_test(mut deployment: Deployment) {
    let url = deployment.url();
    let is_sqlite = matches!(deployment, Deployment::Sqlite(_));
    let other_writer =
        if is_sqlite { "event_log::chaos::blocking_writer" } else { "event_log::chaos::writer" };
    let mut writers = [
        Group::start("event_log::chaos::writer", url.clone(), 2),
        Group::start(other_writer, url.clone(), 1),
    ];
    let mut readers = Group::start("event_log::chaos::reader", url.clone(), 3);

    let faults = inject_faults(&mut deployment, &mut writers, &mut readers).await;
    readers.resume_all();
    for group in &mut writers {
        group.kill_all().await;
    }
    append_last_event(&url).await;

    let events = read_whole_log(&url).await;
    assert_each_append_is_stored_once(&writers, &events);
    assert_readers_catch_up(&mut readers, &events).await;

    let count = events.len();
    eprintln!(
        "COUNT three readers agree on {count} events despite {faults} faults on {deployment}"
    );
}

/// Injects faults into random processes and, more rarely, the database. Returns their number.
async fn inject_faults(
    deployment: &mut Deployment,
    writers: &mut [Group; 2],
    readers: &mut Group,
) -> u32 {
    let end = Instant::now() + chaos_duration(5);
    let appended = |writers: &[Group; 2]| writers.iter().flat_map(Group::all_lines).count();
    let mut faults = 0;

    while Instant::now() < end || appended(writers) < MIN_EVENTS {
        assert!(end.elapsed() < MAX_OVERTIME, "too few events for a meaningful test");
        match fastrand::u32(..20) {
            0 => deployment.inject_fault().await,
            1..8 => writers[0].inject_fault().await,
            8..11 => writers[1].inject_fault().await,
            _ => readers.inject_fault().await,
        }
        faults += 1;

        sleep_up_to(Duration::from_millis(1_500)).await;
        writers.iter_mut().for_each(Group::collect_lines);
        readers.collect_lines();
    }
    faults
}

/// Appends one more event, which waits for the server to return and for any append that a killed
/// writer has left behind. After that the log no longer changes.
async fn append_last_event(url: &str) {
    wait_until("the log accepts events", async || {
        let Ok(log) = EventLog::open(url).await else { return false };
        // A conflict means that an earlier attempt succeeded, although it returned an error.
        let result = log.append("end", 0, &["end"]).await;
        matches!(result, Ok(()) | Err(AppendError::Conflict { .. }))
    })
    .await;
}

fn assert_each_append_is_stored_once(writers: &[Group], events: &[Event]) {
    let bodies: HashSet<_> = events.iter().map(|event| &event.body).collect();
    assert_eq!(bodies.len(), events.len(), "an event was appended twice");

    for body in writers.iter().flat_map(Group::all_lines) {
        assert!(bodies.contains(body), "an event was lost");
    }
}

/// Waits until every reader has reported enough events, and checks that they are exactly these.
async fn assert_readers_catch_up(readers: &mut Group, events: &[Event]) {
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
}

#[tokio::test]
async fn readers_agree_under_chaos_on_one_server() {
    let Some(deployment) = Deployment::single("the event log's chaos test").await else { return };
    run_chaos_test(deployment).await;
}

#[tokio::test]
#[ignore = "slow, so `.ci/nightly sql-chaos` runs it"]
async fn readers_agree_under_chaos_on_sqlite() {
    run_chaos_test(Deployment::sqlite()).await;
}

#[tokio::test]
#[ignore = "needs a standby and pgbouncer, so `.ci/nightly sql-chaos` runs it"]
async fn readers_agree_under_chaos_with_failovers() {
    run_chaos_test(Deployment::replicated().await).await;
}
