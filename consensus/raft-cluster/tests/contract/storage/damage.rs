//! Deletes, truncates and corrupts every file of a folder, in one way at a time.

use std::path::Path;

use disk_faults::{Expected, Files, Opened, check_every_damage, watch_warnings};
use raft_cluster::Stored;
use raft_cluster::disk::Folder;
use tempfile::TempDir;

use super::{write_entries, write_snapshot, write_vote};

/// A segment has several blocks of 4 KiB, so one can be zeroed without the segment's header.
const OPTIONS: wal::Options = wal::Options { segment_bytes: 8192, ..wal::Options::new(1) };

fn open(directory: &Path) -> Option<Opened<Stored>> {
    watch_warnings(|| match Folder::open_with(directory, &OPTIONS) {
        Ok((_, stored)) => Some(stored),
        Err(_) => None,
    })
}

/// Makes one more write, and then checks the files that a crash and a clean shutdown would leave.
fn check(directory: &TempDir, mut folder: Folder, last_write: impl FnOnce(&mut Folder)) {
    let current_state = || {
        let copy = Files::read(directory.path()).to_directory();
        open(copy.path()).unwrap().state
    };
    let before = current_state();
    last_write(&mut folder);
    let complete = current_state();
    assert_ne!(before, complete);

    let after_crash = Expected { complete: complete.clone(), without_last_write: Some(before) };
    check_every_damage(&Files::read(directory.path()), &after_crash, open);

    drop(folder);
    let after_shutdown = Expected { complete, without_last_write: None };
    check_every_damage(&Files::read(directory.path()), &after_shutdown, open);
}

#[test]
fn damage_never_loses_a_vote_or_an_entry_silently() {
    let directory = TempDir::new().unwrap();
    let (mut folder, _) = Folder::open_with(directory.path(), &OPTIONS).unwrap();
    for round in 1..=12 {
        write_vote(&mut folder, round);
        write_entries(&mut folder, round, 1);
    }
    check(&directory, folder, |folder| write_vote(folder, 13));
}

#[test]
fn damage_never_loses_a_snapshot_silently() {
    let directory = TempDir::new().unwrap();
    let (mut folder, _) = Folder::open_with(directory.path(), &OPTIONS).unwrap();
    write_vote(&mut folder, 1);
    write_entries(&mut folder, 1, 50);
    // The snapshot begins the second segment, and the first one is deleted.
    write_snapshot(&mut folder, 50, 3000);
    for round in 0..6 {
        write_entries(&mut folder, 51 + round * 10, 10);
    }
    check(&directory, folder, |folder| write_entries(folder, 111, 10));
}
