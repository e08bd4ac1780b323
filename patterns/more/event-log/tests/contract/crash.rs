//! Checks that the event log survives `kill -9`.
//!
//! A worker process appends payments to the log and keeps their sum in a view, which is a second
//! SQLite file. The test kills it repeatedly, and then compares the log and the view with what the
//! worker reported. The worker is this same test binary, running only the ignored test `worker`.

use std::env;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use event_log::{Event, EventLog};
use rusqlite::Connection;

const KILLS: usize = 30;
/// The worker prints this, followed by the stream's version, after each append.
const REPORT_PREFIX: &str = "> ";

#[test]
fn kill_9_loses_no_event_and_applies_none_twice() {
    let folder = tempfile::tempdir().unwrap();
    let mut acknowledged = 0;
    for round in 0..KILLS {
        // Vary how far the worker gets before it is killed.
        let appends = 1 + round % 7;
        acknowledged = run_and_kill_worker(folder.path(), appends);
    }
    assert!(acknowledged as usize > KILLS, "the workers only appended {acknowledged} events");

    let log = EventLog::open(folder.path().join("log")).unwrap();
    let events = log.read_stream("account").unwrap();
    assert!(events.last().unwrap().version >= acknowledged, "an event was lost");

    let mut view = open_view(folder.path());
    let sum = catch_up(&log, &mut view);
    assert_eq!(sum, sum_of(&events), "the view skipped an event or applied one twice");
}

/// Kills the worker after it has reported `appends` appends. Returns the last version it reported.
fn run_and_kill_worker(folder: &Path, appends: usize) -> i64 {
    let mut worker = Command::new(env::current_exe().unwrap())
        .args(["--exact", "crash::worker", "--ignored", "--nocapture"])
        .env("FOLDER", folder)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();

    // Reading continues after the kill, because the worker may have reported more by then.
    let mut versions = Vec::new();
    let output = BufReader::new(worker.stdout.take().unwrap());
    for line in output.lines() {
        if let Some(version) = line.unwrap().strip_prefix(REPORT_PREFIX) {
            versions.push(version.parse().unwrap());
            if versions.len() == appends {
                worker.kill().unwrap();
            }
        }
    }

    worker.wait().unwrap();
    versions.pop().expect("the worker reported an append")
}

#[test]
#[ignore = "the test above runs this in a separate process"]
fn worker() {
    let folder = PathBuf::from(env::var("FOLDER").unwrap());
    let log = EventLog::open(folder.join("log")).unwrap();
    let mut view = open_view(&folder);

    let mut version = log.read_stream("account").unwrap().last().map_or(0, |event| event.version);
    loop {
        let amount = (version % 10).to_string();
        log.append("account", version, &[&amount]).unwrap();
        version += 1;
        // The newline separates the report from any unfinished line of the test harness.
        println!("\n{REPORT_PREFIX}{version}");

        catch_up(&log, &mut view);
    }
}

/// Opens the view: one row with the sum, and the position of the last event that it includes.
fn open_view(folder: &Path) -> Connection {
    let view = Connection::open(folder.join("view")).unwrap();
    let schema = "
        CREATE TABLE IF NOT EXISTS total (position INTEGER, sum INTEGER);
        INSERT INTO total SELECT 0, 0 WHERE NOT EXISTS (SELECT * FROM total);";
    view.execute_batch(schema).unwrap();
    view
}

/// Applies new events to the view and returns its sum. The sum and the position are updated in one
/// transaction, so a crash can neither skip an event nor apply it twice.
fn catch_up(log: &EventLog, view: &mut Connection) -> i64 {
    loop {
        let transaction = view.transaction().unwrap();
        let read = |sql| transaction.query_row(sql, [], |row| row.get::<_, i64>(0)).unwrap();
        let position = read("SELECT position FROM total");
        let sum = read("SELECT sum FROM total");

        let events = log.read_after(position, Duration::ZERO).unwrap();
        let Some(last) = events.last() else { return sum };

        let update = "UPDATE total SET position = ?, sum = ?";
        transaction.execute(update, [last.position, sum + sum_of(&events)]).unwrap();
        transaction.commit().unwrap();
    }
}

fn sum_of(events: &[Event]) -> i64 {
    events.iter().map(|event| event.body.parse::<i64>().unwrap()).sum()
}
