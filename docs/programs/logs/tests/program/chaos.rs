//! Rotates logs in every usual way and sends `_bulk` requests, while the program is killed and
//! its disk fills up.
//!
//! All lines are numbered. At the end, each line of a file must be stored exactly once. A document
//! must be stored at least once, because a request whose response was lost is sent again.

use std::io::Write as _;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, thread};

use test_support::chaos_duration;

use crate::harness::{
    AUTHORIZED, FULL_DISK, Program, append, documents, eventually, gzip, numbered, pause, post,
    truncate,
};

const DOCUMENTS_PER_REQUEST: usize = 10;

/// A log file and how it is rotated.
#[derive(Clone, Copy)]
struct Log {
    /// The word that starts each line.
    key: &'static str,
    file: &'static str,
    /// Whether the file is copied and truncated instead of renamed.
    copies: bool,
    compresses: bool,
}

const LOGS: [Log; 4] = [
    Log { key: "renamed", file: "alone.log", copies: false, compresses: false },
    Log { key: "copied", file: "in/b.log", copies: true, compresses: false },
    Log { key: "zipped", file: "in/c.log", copies: false, compresses: true },
    Log { key: "both", file: "in/d.log", copies: true, compresses: true },
];

#[test]
fn every_line_is_stored_once_despite_rotations_kills_and_a_full_disk() {
    let duration = chaos_duration(4);
    let deadline = Instant::now() + duration;
    let mut program = Program::start();
    let writers = LOGS.map(|log| {
        let path = program.path(log.file);
        thread::spawn(move || write(log, &path, duration))
    });
    let address = program.address.clone();
    let shipper = thread::spawn(move || ship(&address, deadline));

    let mut kills = 0;
    while Instant::now() < deadline {
        // Longer runs also let the program live long enough to catch up.
        let max_uptime_millis = 600 + duration.as_secs().min(120) * 50;
        pause(fastrand::u64(100..max_uptime_millis));
        let is_disk_full = kills % 4 == 2;
        program.restart_after(if is_disk_full { FULL_DISK } else { "" });
        kills += 1;
    }
    program.restart();
    for (log, writer) in LOGS.into_iter().zip(writers) {
        let count = writer.join().unwrap();
        program.assert_each_once(log.key, count);
        println!("COUNT logs: {count} {} lines stored once, across {kills} kills", log.key);
    }
    let count = shipper.join().unwrap();
    program.assert_each_at_least_once("shipped", count);
    println!("COUNT logs: {count} acknowledged documents stored, across {kills} kills");
}

/// Repeats each request until it is acknowledged, and returns the number of documents.
fn ship(address: &str, deadline: Instant) -> usize {
    let mut count = 0;
    while Instant::now() < deadline {
        let body = documents("shipped", count..count + DOCUMENTS_PER_REQUEST);
        let send = || post(address, "/_bulk", AUTHORIZED, &body);
        assert!(eventually(|| send().is_ok_and(|response| response.body["errors"] == false)));
        count += DOCUMENTS_PER_REQUEST;
        pause(100);
    }
    count
}

/// Writes and rotates a log, and returns the number of lines.
fn write(log: Log, path: &Path, duration: Duration) -> usize {
    let start = Instant::now();
    let mean_rounds_per_rotation = 4 + duration.as_secs() / 20;
    let mut count = 0;
    let mut rotations = 0;
    while start.elapsed() < duration {
        let more = fastrand::usize(1..20);
        append(path).write_all(numbered(log.key, count..count + more).as_bytes()).unwrap();
        count += more;
        if fastrand::u64(..mean_rounds_per_rotation) == 0 {
            rotations += 1;
            rotate(log, path, rotations);
        }
        pause(100);
    }
    count
}

/// Moves the contents of a log to `PATH.NUMBER`, or to `PATH.NUMBER.gz`.
fn rotate(log: Log, path: &Path, number: u32) {
    let rotated = path.with_added_extension(number.to_string());
    if log.copies {
        fs::copy(path, &rotated).unwrap();
        truncate(path);
    } else {
        fs::rename(path, &rotated).unwrap();
    }
    if log.compresses {
        gzip(&rotated);
    }
}
