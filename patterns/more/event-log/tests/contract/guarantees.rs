//! One test for each guarantee of the blocking event log.
//!
//! `append(stream, expected_version, bodies)` succeeds only if the stream has `expected_version`
//! events so far. `read_after(position, timeout)` returns the events of all streams after that
//! position, where 0 is the start of the log.

use std::path::Path;
use std::sync::Barrier;
use std::time::{Duration, Instant, SystemTime};
use std::{fs, thread};

use event_log::{AppendError, Event, EventLog};
use rusqlite::Connection;

const NO_WAIT: Duration = Duration::ZERO;
const TIMEOUT: Duration = Duration::from_mins(1);

fn in_memory() -> EventLog {
    EventLog::open(":memory:").unwrap()
}

fn journal_mode(path: &Path) -> String {
    let connection = Connection::open(path).unwrap();
    connection.busy_timeout(TIMEOUT).unwrap();
    connection.query_row("PRAGMA journal_mode", [], |row| row.get(0)).unwrap()
}

/// Reads from the start of the log until it has seen `count` events.
fn follow(log: &EventLog, count: usize) -> Vec<Event> {
    let mut seen = Vec::<Event>::new();
    while seen.len() < count {
        let position = seen.last().map_or(0, |event| event.position);
        let events = log.read_after(position, TIMEOUT).unwrap();
        assert!(!events.is_empty(), "only {} of {count} events arrived", seen.len());
        seen.extend(events);
    }
    seen
}

#[test]
fn a_stream_is_read_in_the_order_it_was_written() {
    let log = in_memory();
    log.append("order 1", 0, &["placed", "paid"]).unwrap();
    log.append("order 2", 0, &["placed"]).unwrap();
    log.append("order 1", 2, &["shipped"]).unwrap();

    let events = log.read_stream("order 1").unwrap();
    assert!(events.iter().map(|event| &event.body).eq(["placed", "paid", "shipped"]));
    assert!(events.iter().map(|event| event.version).eq(1..=3));
}

#[test]
fn an_append_with_the_wrong_version_writes_nothing() {
    let log = in_memory();
    log.append("seat 7", 0, &["sold to Anna"]).unwrap();

    for version in [-1, 0, 2, i64::MAX] {
        let result = log.append("seat 7", version, &["sold to Bert", "paid"]);
        assert!(matches!(result, Err(AppendError::Conflict { current_version: 1 })));
        let result = log.append("seat 7", version, &[]);
        assert!(matches!(result, Err(AppendError::Conflict { current_version: 1 })));
    }
    assert_eq!(log.read_after(0, NO_WAIT).unwrap().len(), 1);
}

#[test]
fn an_append_wakes_a_waiting_reader() {
    let log = &in_memory();

    // Two players take turns, and each waits for the other's event. A log in memory is not polled,
    // so without a wakeup a player would wait until its timeout.
    thread::scope(|scope| {
        for player in [0, 1] {
            scope.spawn(move || {
                for position in 0..100 {
                    if position % 2 == player {
                        log.append("table tennis", position, &["hit"]).unwrap();
                    } else {
                        let start = Instant::now();
                        assert_eq!(log.read_after(position, TIMEOUT).unwrap().len(), 1);
                        assert!(start.elapsed() < TIMEOUT, "the reader was not woken");
                    }
                }
            });
        }
    });
}

#[test]
fn read_after_returns_nothing_when_it_times_out() {
    let log = in_memory();
    let timeout = Duration::from_millis(20);
    let start = Instant::now();

    assert!(log.read_after(0, timeout).unwrap().is_empty());
    assert!(start.elapsed() >= timeout);
}

#[test]
fn read_after_accepts_the_longest_timeout() {
    let log = in_memory();
    log.append("order 1", 0, &["placed"]).unwrap();
    assert_eq!(log.read_after(0, Duration::MAX).unwrap().len(), 1);
}

#[test]
fn an_event_records_when_it_was_written() {
    let log = in_memory();
    // SQLite's clock is coarser than Rust's. On Windows it advances only every 16 ms.
    let before = SystemTime::now() - Duration::from_millis(100);
    log.append("order 1", 0, &["placed", "paid"]).unwrap();
    let after = SystemTime::now();

    for event in log.read_stream("order 1").unwrap() {
        assert!((before..=after).contains(&event.time));
    }
}

#[test]
fn an_append_uses_the_settings_that_survive_a_power_loss() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("log");
    let log = EventLog::open(&path).unwrap();

    // A trigger sees the settings of the connection that writes. The level `FULL` is 2.
    let check = "
        CREATE TRIGGER check_settings BEFORE INSERT ON events BEGIN
            SELECT RAISE(ABORT, 'not durable') FROM pragma_synchronous, pragma_fullfsync
            WHERE synchronous < 2 OR NOT fullfsync;
        END";
    Connection::open(&path).unwrap().execute_batch(check).unwrap();

    log.append("order 1", 0, &["placed"]).unwrap();
}

#[test]
fn readers_do_not_wait_for_a_blocked_writer() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("log");
    let log = EventLog::open(&path).unwrap();
    log.append("order 1", 0, &["placed"]).unwrap();

    // While this transaction is open, `append` blocks.
    let other_process = Connection::open(&path).unwrap();
    other_process.execute_batch("BEGIN IMMEDIATE").unwrap();

    let started = Barrier::new(2);
    thread::scope(|scope| {
        let writer = scope.spawn(|| {
            started.wait();
            log.append("order 1", 1, &["paid"])
        });
        started.wait();

        let start = Instant::now();
        while start.elapsed() < Duration::from_millis(300) {
            assert_eq!(log.read_after(0, NO_WAIT).unwrap().len(), 1);
        }

        // A reader that waits for the writer gets here only after the writer has timed out.
        other_process.execute_batch("COMMIT").unwrap();
        writer.join().unwrap().expect("a reader waited for the writer");
    });
    assert_eq!(log.read_after(0, NO_WAIT).unwrap().len(), 2);
}

#[test]
fn logs_that_open_a_new_file_at_once_see_each_others_events() {
    // Each thread opens the file separately, as a process would.
    const PROCESSES: usize = 6;
    const ROUNDS: usize = 30;

    for _ in 0..ROUNDS {
        let folder = tempfile::tempdir().unwrap();
        let path = &folder.path().join("log");
        let start = &Barrier::new(PROCESSES);

        thread::scope(|scope| {
            for process in 0..PROCESSES {
                scope.spawn(move || {
                    start.wait();
                    let log = EventLog::open(path).unwrap();
                    assert_eq!(journal_mode(path), "wal", "readers would wait for writers");
                    log.append(&format!("process {process}"), 0, &["started"]).unwrap();
                    assert_eq!(follow(&log, PROCESSES).len(), PROCESSES);
                });
            }
        });
    }
}

#[test]
fn every_reader_sees_every_event_once_and_in_the_same_order() {
    const EVENTS_PER_STREAM: i64 = 250;

    let log = &in_memory();
    let streams = ["a", "b", "c", "d"];
    let total = streams.len() * EVENTS_PER_STREAM as usize;

    let [first, second, third] = thread::scope(|scope| {
        let readers = [(); 3].map(|()| scope.spawn(move || follow(log, total)));
        for stream in streams {
            scope.spawn(move || {
                for version in 0..EVENTS_PER_STREAM {
                    log.append(stream, version, &["written"]).unwrap();
                }
            });
        }
        readers.map(|reader| reader.join().unwrap())
    });

    assert!(first == second && second == third, "the readers saw different events");
    assert!(first.is_sorted_by(|earlier, later| earlier.position < later.position));
    for stream in streams {
        let events = first.iter().filter(|event| event.stream == stream);
        assert!(events.map(|event| event.version).eq(1..=EVENTS_PER_STREAM));
    }
}

#[test]
fn read_after_returns_at_most_a_thousand_events() {
    let log = in_memory();
    log.append("book", 0, &vec!["a line"; 2_500]).unwrap();

    for (position, expected) in [(0, 1_000), (1_000, 1_000), (2_000, 500), (2_500, 0)] {
        assert_eq!(log.read_after(position, NO_WAIT).unwrap().len(), expected);
    }
}

/// Writes 100 MB of events and reads them back. Only Linux reports the peak memory use this way.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "reading the memory use needs Linux")]
fn memory_use_does_not_grow_with_the_log() {
    let folder = tempfile::tempdir().unwrap();
    let log = EventLog::open(folder.path().join("log")).unwrap();
    let body = "x".repeat(1024);
    let bodies = vec![body.as_str(); 10_000];
    for version in (0..100_000).step_by(10_000) {
        log.append("all", version, &bodies).unwrap();
    }

    let mut position = 0;
    while let Some(last) = log.read_after(position, NO_WAIT).unwrap().last() {
        position = last.position;
    }
    assert_eq!(position, 100_000);

    let peak_kb = peak_memory_kb();
    assert!(peak_kb < 70_000, "the process used {peak_kb} kB");
}

/// Returns the most memory that this process has had resident, its "high water mark".
fn peak_memory_kb() -> u32 {
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    peak.trim().trim_end_matches(" kB").parse().unwrap()
}

#[test]
fn a_file_in_an_older_format_is_refused_and_left_untouched() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("log");
    let old_schema = "CREATE TABLE events (position INTEGER PRIMARY KEY, stream, version, body)";
    Connection::open(&path).unwrap().execute_batch(old_schema).unwrap();
    let before = fs::read(&path).unwrap();

    let error = EventLog::open(&path).unwrap_err();
    assert!(error.to_string().contains("no format version"), "{error}");
    assert!(fs::read(&path).unwrap() == before, "the file has changed");
}

#[test]
fn a_conversion_to_a_newer_format_stops_new_and_running_programs() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("log");
    let log = EventLog::open(&path).unwrap();
    let newer_program = Connection::open(&path).unwrap();
    newer_program.execute_batch("UPDATE format_versions SET version = 2").unwrap();

    for error in [
        log.append("order 1", 0, &["placed"]).unwrap_err().to_string(),
        log.read_after(0, NO_WAIT).unwrap_err().to_string(),
        EventLog::open(&path).unwrap_err().to_string(),
    ] {
        assert!(error.contains("format version 2"), "{error}");
    }
}
