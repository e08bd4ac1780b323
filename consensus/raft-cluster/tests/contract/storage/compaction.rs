//! Snapshots, and the deletion of the records that they replace.

use std::fs;

use raft_cluster::HardState;
use raft_cluster::disk::Folder;
use tempfile::TempDir;

use super::{SMALL_SEGMENTS, write_entries, write_snapshot, write_vote};

/// Bug 26: the only record of the term and vote was at the start of the log, and was deleted with
/// it.
#[test]
fn compaction_keeps_term_and_vote() {
    let directory = TempDir::new().unwrap();
    let (mut folder, _) = Folder::open_with(directory.path(), &SMALL_SEGMENTS).unwrap();
    write_vote(&mut folder, 5);
    for round in 0..50 {
        write_entries(&mut folder, round * 10 + 1, 10);
        write_snapshot(&mut folder, round * 10 + 10, 2000);
    }
    drop(folder);
    let (_, stored) = Folder::open_with(directory.path(), &SMALL_SEGMENTS).unwrap();
    assert_eq!(stored.hard_state, HardState { term: 5, vote: Some(2) });
    assert_eq!(stored.base(), 500);
}

/// Only the newest snapshot and the entries after it are kept.
#[test]
fn a_folder_does_not_grow_without_bound() {
    let directory = TempDir::new().unwrap();
    let (mut folder, _) = Folder::open_with(directory.path(), &SMALL_SEGMENTS).unwrap();

    for round in 0..200 {
        write_entries(&mut folder, round * 20 + 1, 20);
        if round % 4 == 3 {
            write_snapshot(&mut folder, round * 20 + 20, 2000);
        }
        let files = fs::read_dir(directory.path()).unwrap().count();
        assert!(files <= 12, "{files} files for at most 80 entries and one snapshot");
    }
}

#[test]
fn a_snapshot_that_spans_several_records_is_recovered() {
    let directory = TempDir::new().unwrap();
    let (mut folder, _) = Folder::open(directory.path(), 1).unwrap();
    for (index, size) in (1..).zip([0, 4 << 20, 9 << 20]) {
        write_snapshot(&mut folder, index, size);
        drop(folder);
        let (reopened, stored) = Folder::open(directory.path(), 1).unwrap();
        assert_eq!(stored.snapshot.map(|snapshot| snapshot.bytes.len()), Some(size));
        folder = reopened;
    }
}
