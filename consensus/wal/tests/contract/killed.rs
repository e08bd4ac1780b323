//! Kills a real process while it writes to the log.
//!
//! The test starts itself as a child process, whose threads print a line for each record that the
//! log has acknowledged. After the kill, the reopened log must contain all of those records. A
//! record's kind is the index of its writer, and its body starts with its number.

use std::env;
use std::io::{BufRead as _, BufReader, Write as _, stdout};
use std::process::{Command, Stdio};
use std::thread;

use wal::{Options, Record, Wal};

/// Passes the log's directory to the child process.
const DIRECTORY_VARIABLE: &str = "COOKBOOK_WAL_CHILD";
const WRITERS: usize = 4;
/// Makes the records large enough to fill several segments.
const PADDING: [u8; 200] = [7; 200];

/// The number of records per writer. Each writer numbers its records consecutively, from 0.
type RecordCounts = [u64; WRITERS];

/// Opens the log, and checks that no writer's records have a gap.
fn open(directory: &str) -> (Wal, RecordCounts) {
    let options = Options { segment_bytes: 32 << 10, ..Options::new(9) };
    let mut counts = RecordCounts::default();
    let opened = Wal::open(directory, &options, |entry| {
        let count = &mut counts[usize::from(entry.kind)];
        assert_eq!(entry.body[..8], count.to_le_bytes(), "writer {}", entry.kind);
        *count += 1;
    });
    let (log, _) = opened.unwrap();
    (log, counts)
}

/// Prints the writer and the number of each record that has been acknowledged.
fn write_until_killed(directory: &str) {
    let (log, counts) = open(directory);
    let log = &log;
    thread::scope(|scope| {
        for (writer, count) in counts.into_iter().enumerate() {
            scope.spawn(move || {
                for number in count.. {
                    let body = [&number.to_le_bytes()[..], &PADDING].concat();
                    log.force(&[Record::new(writer as u8, &body)]).unwrap();

                    // This is a single write, so that the kill cannot leave half a line.
                    let line = format!("{writer} {number}\n");
                    stdout().lock().write_all(line.as_bytes()).unwrap();
                }
            });
        }
    });
}

/// Returns the writer and the record's number, or `None` for a line that the test harness printed.
fn parse_line(line: &str) -> Option<(usize, u64)> {
    let (writer, number) = line.split_once(' ')?;
    Some((writer.parse().ok()?, number.parse().ok()?))
}

/// Starts a child process, kills it after some records, and returns what it has acknowledged.
fn run_and_kill(directory: &str, kill_after: usize) -> RecordCounts {
    let mut child = Command::new(env::current_exe().unwrap())
        .args(["--exact", "--nocapture", "killed::a_killed_process_loses_no_acknowledged_record"])
        .env(DIRECTORY_VARIABLE, directory)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();

    let mut acknowledged = RecordCounts::default();
    let mut records = 0;
    for line in BufReader::new(child.stdout.take().unwrap()).lines() {
        let Some((writer, number)) = parse_line(&line.unwrap()) else { continue };
        acknowledged[writer] = number + 1;
        records += 1;
        if records == kill_after {
            child.kill().unwrap();
        }
    }
    child.wait().unwrap();
    assert!(records >= kill_after, "the child process ended by itself");
    acknowledged
}

#[test]
fn a_killed_process_loses_no_acknowledged_record() {
    // This test is also the child process.
    if let Ok(directory) = env::var(DIRECTORY_VARIABLE) {
        write_until_killed(&directory);
        return;
    }

    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path().to_str().unwrap();
    for round in 0..30 {
        // This scatters the kills between the 1st and the 150th record of a round.
        let kill_after = 1 + round * 37 % 150;
        let acknowledged = run_and_kill(directory, kill_after);

        let (_, recovered) = open(directory);
        for (acknowledged, recovered) in acknowledged.into_iter().zip(recovered) {
            assert!(recovered >= acknowledged, "{recovered} of {acknowledged} were recovered");
        }
    }
}
