//! Folders that are corrupted, missing, in use, or belong to another node.

use std::fs;

use disk_faults::Files;
use raft_cluster::disk::{Folder, OpenError};
use tempfile::TempDir;
use wal::{Record, Wal};

use super::{SMALL_SEGMENTS, write_entries, write_snapshot, write_vote};

// The kinds of records in a folder's log.
const VOTE: u8 = 1;
const PIECE: u8 = 3;
const UNKNOWN_KIND: u8 = 9;

const FIRST_SEGMENT: &str = "00000000000000000001.wal";

#[test]
fn the_folder_of_another_node_is_rejected() {
    let directory = TempDir::new().unwrap();
    drop(Folder::open(directory.path(), 1).unwrap());
    let error = Folder::open(directory.path(), 2).unwrap_err();
    assert!(matches!(error, OpenError::Log(wal::OpenError::OtherLog { .. })), "{error}");
}

#[test]
fn a_folder_that_is_in_use_is_rejected() {
    let directory = TempDir::new().unwrap();
    let (_folder, _) = Folder::open_with(directory.path(), &SMALL_SEGMENTS).unwrap();
    let error = open_error(&directory);
    assert!(matches!(error, OpenError::Log(wal::OpenError::InUse(_))), "{error}");
}

/// Bug 15: a record that could not be read became an empty entry, or was skipped. The cases are an
/// unknown kind and two invalid bodies.
#[test]
fn an_unreadable_record_is_reported_with_its_number() {
    for (record, expected) in [
        (Record::new(UNKNOWN_KIND, b"what"), "unknown kind"),
        (Record::new(VOTE, b"short"), "Unexpected length"),
        (Record::new(PIECE, &[0; 17]), "Unexpected length"),
    ] {
        let valid_vote = Record::new(VOTE, &[0; 9]);
        let directory = log_with(&[valid_vote, record]);
        let error = open_error(&directory).to_string();
        assert!(error.contains("record 2") && error.contains(expected), "{error}");
    }
}

/// Bug 16: the last write was interrupted. It was never acknowledged, so it can be removed.
#[test]
fn a_torn_write_is_discarded() {
    let directory = TempDir::new().unwrap();
    let (mut folder, _) = Folder::open(directory.path(), 1).unwrap();
    write_entries(&mut folder, 1, 10);
    write_snapshot(&mut folder, 10, 4);
    let before = fs::read(directory.path().join(FIRST_SEGMENT)).unwrap();
    write_entries(&mut folder, 11, 10);

    // Only the first sector of the last write reaches the disk.
    let copy = Files::read(directory.path()).to_directory();
    let mut bytes = fs::read(copy.path().join(FIRST_SEGMENT)).unwrap();
    let start = bytes.iter().zip(&before).position(|(new, old)| new != old).unwrap();
    bytes[start + 512..].copy_from_slice(&before[start + 512..]);
    fs::write(copy.path().join(FIRST_SEGMENT), bytes).unwrap();

    let (_, stored) = Folder::open(copy.path(), 1).unwrap();
    assert_eq!(stored.base(), 10);
    assert_eq!(stored.entries.len(), 0);
}

/// With a new log, the node could vote twice and would lack the entries that it has acknowledged.
#[test]
fn reopen_reports_a_missing_or_replaced_log_as_data_loss() {
    let directory = TempDir::new().unwrap();
    let log = directory.path().join("log");
    let reopen = || Folder::reopen(&log, 1).map(|(_, stored)| stored.hard_state.term);
    let (mut folder, _) = Folder::open(&log, 1).unwrap();
    write_vote(&mut folder, 3);

    // A log that is merely in use has lost nothing.
    assert!(!reopen().unwrap_err().is_loss());
    drop(folder);
    assert_eq!(reopen().unwrap(), 3);

    // The log is missing.
    fs::remove_dir_all(&log).unwrap();
    let error = reopen().unwrap_err();
    assert!(error.is_loss(), "{error}");

    // The log has been replaced by that of another disk.
    drop(Folder::open(&log, 2).unwrap());
    let error = reopen().unwrap_err();
    assert!(error.is_loss(), "{error}");
}

#[test]
fn a_lost_oldest_segment_is_reported_as_data_loss() {
    let directory = TempDir::new().unwrap();
    let (mut folder, _) = Folder::open_with(directory.path(), &SMALL_SEGMENTS).unwrap();
    for round in 0..5 {
        write_entries(&mut folder, round * 10 + 1, 10);
    }
    drop(folder);

    fs::remove_file(directory.path().join(FIRST_SEGMENT)).unwrap();
    let error = open_error(&directory);
    assert!(error.is_loss(), "{error}");
}

fn open_error(directory: &TempDir) -> OpenError {
    Folder::open_with(directory.path(), &SMALL_SEGMENTS).unwrap_err()
}

/// Creates a write-ahead log that contains these records.
fn log_with(records: &[Record<'_>]) -> TempDir {
    let directory = TempDir::new().unwrap();
    let (log, _) = Wal::open(directory.path(), &SMALL_SEGMENTS, |_| ()).unwrap();
    log.force(records).unwrap();
    log.shutdown().unwrap();
    directory
}
