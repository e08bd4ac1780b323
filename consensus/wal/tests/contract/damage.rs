//! Deletes, truncates and corrupts every file of a log, in one way at a time.

use disk_faults::{Expected, Files, Opened, check_every_damage};
use wal::{Options, Record, Wal};

const OPTIONS: Options = Options { segment_bytes: 8192, ..Options::new(1) };
/// This many records fill the last segment beyond its first block of 4 KiB.
const RECORDS: u8 = 34;

/// Writes one record per commit, whose kind is its sequence number. Some take several sectors.
fn write_records(log: &Wal) {
    for kind in 1..=RECORDS {
        let length = if kind % 6 == 4 { 900 } else { 20 };
        log.force(&[Record::new(kind, &vec![kind; length])]).unwrap();
    }
}

fn check(files: &Files, expected: &Expected<Vec<u8>>) {
    check_every_damage(files, expected, |directory| {
        let mut kinds = Vec::new();
        let (_, recovery) = Wal::open(directory, &OPTIONS, |entry| kinds.push(entry.kind)).ok()?;
        Some(Opened { state: kinds, has_reported_torn_write: recovery.torn_write.is_some() })
    });
}

#[test]
fn after_a_clean_shutdown_no_damage_loses_a_record() {
    let directory = tempfile::tempdir().unwrap();
    let (log, _) = Wal::open(&directory, &OPTIONS, |_| ()).unwrap();
    write_records(&log);
    drop(log);

    let expected = Expected { complete: (1..=RECORDS).collect(), without_last_write: None };
    check(&Files::read(directory.path()), &expected);
}

#[test]
fn after_a_crash_damage_loses_at_most_the_last_commit_and_that_is_reported() {
    let directory = tempfile::tempdir().unwrap();
    let (log, _) = Wal::open(&directory, &OPTIONS, |_| ()).unwrap();
    write_records(&log);

    let expected = Expected {
        complete: (1..=RECORDS).collect(),
        without_last_write: Some((1..RECORDS).collect()),
    };
    check(&Files::read(directory.path()), &expected);
}

#[test]
fn a_lost_segment_is_not_mistaken_for_a_released_one() {
    let directory = tempfile::tempdir().unwrap();
    let (log, _) = Wal::open(&directory, &OPTIONS, |_| ()).unwrap();
    write_records(&log);
    // The first segment ends with record 12.
    log.release(13).unwrap();
    drop(log);

    let expected = Expected { complete: (13..=RECORDS).collect(), without_last_write: None };
    check(&Files::read(directory.path()), &expected);
}
