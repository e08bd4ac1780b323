//! Rotates logs and sends `_bulk` requests, while the program is killed and its disk fills up.
//!
//! At the end, each line of a file must be stored exactly once. A document must be stored at least
//! once, because a request whose response was lost is sent again.

use std::os::unix::fs::symlink;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, thread};

use test_support::chaos_duration;

use crate::harness::{Program, TOKEN, append, documents, eventually, numbered, pause};
use crate::http;

/// The key of each log's lines, and its file.
const LOGS: [(&str, &str); 3] =
    [("alone", "alone.log"), ("folder", "in/app.log"), ("linked", "pods/0.log")];
const DOCUMENTS_PER_REQUEST: usize = 3;

#[test]
fn nothing_is_lost_despite_rotations_kills_and_a_full_disk() {
    let duration = chaos_duration(4);
    let deadline = Instant::now() + duration;
    let mut program = Program::start();
    symlink("../pods/0.log", program.path("in/pod.log")).unwrap();
    let writers = LOGS.map(|(key, file)| {
        let path = program.path(file);
        (key, thread::spawn(move || write_and_rotate(key, &path, duration)))
    });
    let address = program.address.clone();
    let shipper = thread::spawn(move || ship(&address, deadline));

    // Some kills hit the recovery. That takes longer as the store grows, so a longer run also lets
    // the program live longer.
    let max_uptime_millis = 600 + duration.as_secs() * 5;
    let mut kills = 0;
    while Instant::now() < deadline {
        pause(fastrand::u64(..max_uptime_millis));
        if kills % 4 == 2 {
            program.fill_disk();
            pause(300);
        }
        program.spawn();
        kills += 1;
    }

    program.restart();
    for (key, writer) in writers {
        let count = writer.join().unwrap();
        program.assert_each_once(key, count);
        println!("COUNT logs: {count} {key} lines stored once, across {kills} kills");
    }
    let count = shipper.join().unwrap();
    let mut shipped = program.numbers("shipped");
    shipped.dedup();
    assert!(shipped.into_iter().eq(0..count), "an acknowledged document is missing");
    println!("COUNT logs: {count} acknowledged documents stored, across {kills} kills");
}

/// Repeats each request until it is acknowledged, and returns the number of documents.
fn ship(address: &str, deadline: Instant) -> usize {
    let mut count = 0;
    while Instant::now() < deadline {
        let body = documents("shipped", count..count + DOCUMENTS_PER_REQUEST);
        let send = || http::send(address, "POST /_bulk", TOKEN, &body);
        assert!(eventually(|| send().is_ok_and(|response| response.status == 200)));
        count += DOCUMENTS_PER_REQUEST;
    }
    count
}

/// Writes a log and now and then renames it to `PATH.NUMBER`. Returns the number of lines.
fn write_and_rotate(key: &str, path: &Path, duration: Duration) -> usize {
    let start = Instant::now();
    let mean_writes_per_rotation = 4 + duration.as_secs() / 10;
    let mut count = 0;
    while start.elapsed() < duration {
        let more = fastrand::usize(1..20);
        append(path, &numbered(key, count..count + more));
        count += more;
        if fastrand::u64(..mean_writes_per_rotation) == 0 {
            fs::rename(path, path.with_added_extension(count.to_string())).unwrap();
        }
        pause(100);
    }
    count
}
