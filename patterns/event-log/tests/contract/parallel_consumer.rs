//! A consumer that handles events in parallel is killed while one of them is still in progress.

use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::time::Duration;
use std::{env, io, thread};

use event_log::EventLog;
use rusqlite::Connection;

const SLOW_EVENT: i64 = 3;
/// The consumer saves the highest position that it has handled.
const HIGHEST: &str = "UPDATE progress SET position = (SELECT max(event) FROM handled)";
/// The consumer saves the position up to which it has handled every event.
const CONTIGUOUS: &str = "UPDATE progress SET position = (
    SELECT min(event) FROM (SELECT 0 AS event UNION SELECT event FROM handled)
    WHERE event + 1 NOT IN (SELECT event FROM handled))";

/// Each worker saves its position when it is done, so event 5 hides that event 3 is unfinished.
///
/// After the crash the consumer resumes behind event 3, which is never handled.
#[test]
fn saving_a_later_position_skips_an_unfinished_event() {
    assert_eq!(handled_after_a_crash(HIGHEST), [1, 2, 4, 5]);
}

#[test]
fn saving_only_a_position_without_gaps_skips_nothing() {
    assert_eq!(handled_after_a_crash(CONTIGUOUS), [1, 2, 3, 4, 5]);
}

fn handled_after_a_crash(save_position: &str) -> Vec<i64> {
    let folder = tempfile::tempdir().unwrap();
    let log = EventLog::open(folder.path().join("log")).unwrap();
    log.append("orders", 0, &["placed"; 5]).unwrap();
    let results = Connection::open(folder.path().join("results")).unwrap();
    let schema = "
        CREATE TABLE handled (event INTEGER PRIMARY KEY);
        CREATE TABLE progress AS SELECT 0 AS position;";
    results.execute_batch(schema).unwrap();

    let mut consumer = Command::new(env::current_exe().unwrap())
        .args(["--exact", "parallel_consumer::consumer", "--ignored", "--nocapture"])
        .env("FOLDER", folder.path())
        .env("SAVE_POSITION", save_position)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut output = BufReader::new(consumer.stdout.take().unwrap()).lines();
    let finished = output.by_ref().map(Result::unwrap).filter(|line| line.ends_with("handled"));
    assert_eq!(finished.take(4).count(), 4);
    consumer.kill().unwrap();
    consumer.wait().unwrap();

    consume(folder.path(), save_position, |_| ());
    let mut query = results.prepare("SELECT event FROM handled ORDER BY event").unwrap();
    query.query_map([], |row| row.get(0)).unwrap().map(Result::unwrap).collect()
}

#[test]
#[ignore = "the tests above run this in a separate process"]
fn consumer() {
    let folder = PathBuf::from(env::var("FOLDER").unwrap());
    consume(&folder, &env::var("SAVE_POSITION").unwrap(), |position| {
        if position == SLOW_EVENT {
            // This blocks for as long as the test is running.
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
