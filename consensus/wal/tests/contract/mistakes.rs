//! What goes wrong without such a log.

use std::io::ErrorKind;

use crate::memory::disk::{Disk, File, Folder, Trouble};

/// A disk with a file of 1,024 zeros that is safe.
fn disk() -> (Disk, Folder, File) {
    let disk = Disk::default();
    let folder = disk.folder();
    let mut file = folder.create("log").unwrap();
    file.write_at(&[0; 1024], 0).unwrap();
    file.sync().unwrap();
    folder.sync().unwrap();
    (disk, folder, file)
}

/// What is in the file after the power came back.
fn after_a_crash(disk: &Disk, keeps: fn(usize) -> bool) -> Vec<u8> {
    disk.crashed(keeps).folder().read("log").unwrap()
}

/// The first fsync fails, and the second succeeds. The record is gone.
///
/// The system drops what it could not write, and has nothing left to do the second time. So an error is
/// final: open the log again.
#[test]
fn an_fsync_that_is_tried_again() {
    let (disk, _, mut file) = disk();
    disk.trouble(Trouble::Fails(1, ErrorKind::Other));
    file.write_at(b"paid", 0).unwrap();
    while file.sync().is_err() {} // it will come round
    assert_eq!(
        after_a_crash(&disk, |_| false)[..4],
        [0; 4],
        "though the fsync returned without an error"
    );
}

/// A record begins with its length. The sector with the length was written, the next one was not.
///
/// Sectors reach the disk in any order. So a checksum over the whole says whether it is whole.
#[test]
fn a_length_in_front_of_a_record() {
    let (disk, _, mut file) = disk();
    let record = [&600_u32.to_le_bytes()[..], &[7; 600]].concat();
    file.write_at(&record, 0).unwrap();
    let torn = after_a_crash(&disk, |sector| sector == 0);
    assert_eq!(torn[..4], 600_u32.to_le_bytes(), "it looks whole");
    assert_eq!(torn[512..604], [0; 92], "and its end was never written");
}

/// A new file is written and synced, and gone after the crash.
///
/// Its name stands in the folder, which needs an fsync of its own.
#[test]
fn a_folder_that_is_not_synced() {
    let (disk, folder, _) = disk();
    let mut next = folder.create("next").unwrap();
    next.write_at(b"paid", 0).unwrap();
    next.sync().unwrap();
    assert_eq!(disk.crashed(|_| false).names(), ["log"]);
}
