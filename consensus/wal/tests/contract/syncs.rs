//! Checks that the log really syncs its files and directories.
//!
//! The simulated disk replaces `src/disk.rs`, and killing a process loses nothing that it has
//! written. So only this test fails if an fsync is removed from that file.

use disk_faults::Recorder;
use wal::{Options, Record, Wal};

#[test]
fn every_acknowledged_record_is_in_the_files_that_were_synced() {
    let options = Options { segment_bytes: 4096, ..Options::new(1) };
    let recorder = Recorder::start();
    // Neither directory exists yet, so their names must be synced too.
    let path = "parent/log";
    let (log, _) = Wal::open(recorder.path().join(path), &options, |_| ()).unwrap();

    // These records fill several segments.
    for _ in 0..20 {
        let acknowledged = log.force(&[Record::new(1, b"paid")]).unwrap();

        let after_power_loss = recorder.durable().to_directory();
        let (_, recovery) =
            Wal::open(after_power_loss.path().join(path), &options, |_| ()).unwrap();
        assert_eq!(recovery.last, acknowledged);
    }
}
