//! Folders that are corrupted, missing, in use, or belong to another node.

use std::fs;
use std::path::{Path, PathBuf};

use borsh::to_vec;
use raft_cluster::Tail;
use raft_cluster::disk::{Folder, OpenError};
use tempfile::TempDir;
use wal::{Record, Wal};

use super::{COMMAND_BYTE, SMALL_SEGMENTS, write_entries, write_snapshot, write_vote};

// The kinds of records in a folder's log.
const VOTE: u8 = 1;
const TAIL: u8 = 2;
const PIECE: u8 = 3;
const UNKNOWN_KIND: u8 = 9;

/// Files with less data than this are not segments with entries in them.
const MIN_SEGMENT_BYTES: usize = 4096;
/// How much of the last write a simulated power loss erases.
const TORN_BYTES: usize = 600;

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
/// unknown kind, two invalid bodies, and a log that lacks its first entries.
#[test]
fn an_unreadable_record_is_reported_with_its_number() {
    let tail = to_vec(&Tail { from: 5, entries: Vec::new() }).unwrap();
    for (record, expected) in [
        (Record::new(UNKNOWN_KIND, b"what"), "unknown kind"),
        (Record::new(VOTE, b"short"), "Unexpected length"),
        (Record::new(PIECE, &[0; 17]), "Unexpected length"),
        (Record::new(TAIL, &tail), "missing"),
    ] {
        let valid_vote = Record::new(VOTE, &[0; 9]);
        let directory = log_with(&[valid_vote, record]);
        let error = open_error(&directory).to_string();
        assert!(error.contains("record 2") && error.contains(expected), "{error}");
    }
}

/// Bug 15, for corruption on the disk.
#[test]
fn a_flipped_bit_in_an_acknowledged_entry_is_reported() {
    let directory = TempDir::new().unwrap();
    let (mut folder, _) = Folder::open_with(directory.path(), &SMALL_SEGMENTS).unwrap();
    write_vote(&mut folder, 1);
    for round in 0..30 {
        write_entries(&mut folder, round * 10 + 1, 10);
    }
    drop(folder);

    let segments = full_segments(directory.path());
    flip_a_bit_in_a_command(&segments[1]);
    let error = open_error(&directory);
    assert!(matches!(error, OpenError::Log(wal::OpenError::Corrupt { .. })), "{error}");
}

/// Bug 16: the last write was interrupted. It was never acknowledged, so it can be removed.
#[test]
fn a_torn_write_is_discarded() {
    let directory = TempDir::new().unwrap();
    let (mut folder, _) = Folder::open(directory.path(), 1).unwrap();
    write_entries(&mut folder, 1, 10);
    write_snapshot(&mut folder, 10, 4);
    write_entries(&mut folder, 11, 10);

    let copy = copy_with_torn_write(directory.path());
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

/// The write-ahead log cannot tell a lost first segment from one that was released. In the second
/// round, the vote that is copied into the next segment is record 1.
#[test]
fn a_lost_oldest_segment_is_damage_if_only_votes_follow() {
    for vote_first in [false, true] {
        let directory = TempDir::new().unwrap();
        let (mut folder, _) = Folder::open_with(directory.path(), &SMALL_SEGMENTS).unwrap();
        if vote_first {
            write_vote(&mut folder, 1);
        }
        // These entries fill the first segment.
        write_entries(&mut folder, 1, if vote_first { 20 } else { 24 });
        write_vote(&mut folder, 2);
        drop(folder);
        assert_damaged_without_oldest_segment(&directory);
    }
}

#[test]
fn a_lost_oldest_segment_is_damage_if_entries_follow() {
    let directory = TempDir::new().unwrap();
    let (mut folder, _) = Folder::open_with(directory.path(), &SMALL_SEGMENTS).unwrap();
    for round in 0..5 {
        write_entries(&mut folder, round * 10 + 1, 10);
    }
    drop(folder);
    assert_damaged_without_oldest_segment(&directory);
}

#[test]
fn a_lost_oldest_segment_is_damage_if_the_rest_of_a_snapshot_follows() {
    let directory = TempDir::new().unwrap();
    let (mut folder, _) = Folder::open(directory.path(), 1).unwrap();
    // It has two pieces, each in its own segment. The empty first segment is released.
    write_snapshot(&mut folder, 10, 5 << 20);
    drop(folder);
    assert_damaged_without_oldest_segment(&directory);
}

#[test]
fn a_lost_oldest_segment_is_damage_if_nothing_follows() {
    let directory = TempDir::new().unwrap();
    let (mut folder, _) = Folder::open_with(directory.path(), &SMALL_SEGMENTS).unwrap();
    // These entries fill the first segment, so closing the log begins a second one.
    write_entries(&mut folder, 1, 24);
    drop(folder);
    assert_damaged_without_oldest_segment(&directory);
}

fn assert_damaged_without_oldest_segment(directory: &TempDir) {
    let segments = full_segments(directory.path());
    assert!(segments.len() > 1, "the write-ahead log itself detects the loss of its last segment");
    fs::remove_file(&segments[0]).unwrap();
    let error = open_error(directory);
    assert!(error.is_damage() && error.is_loss(), "{error}");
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

/// Returns the paths of the full segments, oldest first.
fn full_segments(directory: &Path) -> Vec<PathBuf> {
    let mut segments: Vec<_> = fs::read_dir(directory)
        .unwrap()
        .map(|file| file.unwrap().path())
        .filter(|file| file.metadata().is_ok_and(|file| file.len() >= MIN_SEGMENT_BYTES as u64))
        .collect();
    segments.sort();
    segments
}

fn flip_a_bit_in_a_command(segment: &Path) {
    let mut bytes = fs::read(segment).unwrap();
    let pattern = [COMMAND_BYTE; 9];
    let command = bytes.windows(pattern.len()).position(|window| window == pattern).unwrap();
    bytes[command] ^= 1;
    fs::write(segment, bytes).unwrap();
}

/// Copies an open log as a power loss would leave it, with the end of the last write erased.
fn copy_with_torn_write(directory: &Path) -> TempDir {
    let copy = TempDir::new().unwrap();
    for file in fs::read_dir(directory).unwrap() {
        let file = file.unwrap();
        let mut bytes = fs::read(file.path()).unwrap();
        let end = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        if end > MIN_SEGMENT_BYTES {
            bytes[end - TORN_BYTES..end].fill(0);
        }
        fs::write(copy.path().join(file.file_name()), bytes).unwrap();
    }
    copy
}
