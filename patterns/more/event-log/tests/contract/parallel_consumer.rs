//! Shows which position a consumer may save when it handles events in parallel.
//!
//! The consumer runs as a child process: this same test binary, running only the ignored test
//! `consumer`. It handles five events, gets stuck on the third, and is killed. A second run resumes
//! from the saved position, and the tests check which events were handled in the end.

use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::time::Duration;
use std::{env, io, thread};

use event_log::EventLog;
use rusqlite::Connection;

const EVENTS: usize = 5;
/// The position of the event that the first run never finishes.
const SLOW_EVENT: i64 = 3;

/// The consumer saves the highest position that it has handled.
const SAVE_HIGHEST: &str = "UPDATE progress SET position = (SELECT max(event) FROM handled)";
/// The consumer saves the position up to which it has handled every event.
const SAVE_CONTIGUOUS: &str = "UPDATE progress SET position = (
    SELECT min(event) FROM (SELECT 0 AS event UNION SELECT event FROM handled)
    WHERE event + 1 NOT IN (SELECT event FROM handled))";

/// Each worker saves its position when it is done, so event 5 hides that event 3 is unfinished.
///
/// The restarted consumer resumes after event 5, so event 3 is never handled.
#[test]
fn saving_a_later_position_skips_an_unfinished_event() {
    assert_eq!(handled_after_a_crash(SAVE_HIGHEST), [1, 2, 4, 5]);
}

#[test]
fn saving_only_a_position_without_gaps_skips_nothing() {
    assert_eq!(handled_after_a_crash(SAVE_CONTIGUOUS), [1, 2, 3, 4, 5]);
}

/// Returns the events handled in either run. `save_position` is the SQL that runs after each event.
fn handled_after_a_crash(save_position: &str) -> Vec<i64> {
    let folder = tempfile::tempdir().unwrap();
    let log = EventLog::open(folder.path().join("log")).unwrap();
    log.append("orders", 0, &["placed"; EVENTS]).unwrap();
    let results = Connection::open(folder.path().join("results")).unwrap();
    let schema = "
        CREATE TABLE handled (event INTEGER PRIMARY KEY);
        CREATE TABLE progress AS SELECT 0 AS position;";
    results.execute_batch(schema).unwrap();

    run_and_kill_consumer(folder.path(), save_position);
    consume(folder.path(), save_position, |_| ());

    let mut query = results.prepare("SELECT event FROM handled ORDER BY event").unwrap();
    let events = query.query_map([], |row| row.get(0)).unwrap();
    events.map(Result::unwrap).collect()
}

/// Starts the consumer process, and kills it once it has handled all events but the slow one.
fn run_and_kill_consumer(folder: &Path, save_position: &str) {
    let mut consumer = Command::new(env::current_exe().unwrap())
        .args(["--exact", "parallel_consumer::consumer", "--ignored", "--nocapture"])
        .env("FOLDER", folder)
        .env("SAVE_POSITION", save_position)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();

    let mut output = BufReader::new(consumer.stdout.take().unwrap()).lines();
    let mut handled = 0;
    while handled < EVENTS - 1 {
        let line = output.next().expect("the consumer exited early").unwrap();
        if line.ends_with("handled") {
            handled += 1;
        }
    }

    consumer.kill().unwrap();
    consumer.wait().unwrap();
}

#[test]
#[ignore = "the tests above run this in a separate process"]
fn consumer() {
    let folder = PathBuf::from(env::var("FOLDER").unwrap());
    consume(&folder, &env::var("SAVE_POSITION").unwrap(), |position| {
        if position == SLOW_EVENT {
            // The parent never writes to this pipe, so this blocks until the process is killed.
            io::stdin().read_line(&mut String::new()).unwrap();
        }
    });
}

/// Handles each event after the saved position on a thread of its own.
fn consume(folder: &Path, save_position: &str, work: fn(i64)) {
    let log = EventLog::open(folder.join("log")).unwrap();
    let results = Connection::open(folder.join("results")).unwrap();
    let saved = results.query_row("SELECT position FROM progress", [], |row| row.get(0)).unwrap();

    let results = &Mutex::new(results);
    thread::scope(|scope| {
        for event in log.read_after(saved, Duration::ZERO).unwrap() {
            scope.spawn(move || {
                work(event.position);
                let results = results.lock().unwrap();
                // Events after the saved position may be handled a second time.
                results.execute("REPLACE INTO handled VALUES (?)", [event.position]).unwrap();
                results.execute(save_position, []).unwrap();
                println!("event {} is handled", event.position);
            });
        }
    });
}
