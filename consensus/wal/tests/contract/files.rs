//! Tests on real files.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::panic::catch_unwind;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use tempfile::{TempDir, tempdir};
use wal::{AppendError, Entry, OpenError, Options, Record, Recovery, TornWrite, Wal};

const OPTIONS: Options = Options { segment_bytes: 4096, max_record: 3000, ..Options::new(0xcafe) };

/// The end of the records in the last segment of the [`sample`], where its seal begins.
const SAMPLE_END: usize = 512 + 512 + 2 * 1024;

/// Like `Wal::open`, but waits for the lock. When another test starts a process, that process holds
/// copies of this test's open files until it calls `exec`.
fn open(
    directory: &Path,
    options: &Options,
    mut replay: impl FnMut(Entry<'_>),
) -> Result<(Wal, Recovery), OpenError> {
    let deadline = Instant::now() + Duration::from_mins(1);
    loop {
        match Wal::open(directory, options, &mut replay) {
            Err(OpenError::InUse(_)) if Instant::now() < deadline => thread::yield_now(),
            result => return result,
        }
    }
}

fn create(options: &Options) -> (TempDir, Wal) {
    let directory = tempdir().unwrap();
    let (log, _) = open(directory.path(), options, |_| ()).unwrap();
    (directory, log)
}

fn recover(directory: &Path) -> Recovery {
    let (_, recovery) = open(directory, &OPTIONS, |_| ()).unwrap();
    recovery
}

fn force_repeatedly(log: &Wal, times: usize, records: &[Record<'_>]) {
    for _ in 0..times {
        log.force(records).unwrap();
    }
}

fn segment_name(number: u64) -> String {
    format!("{number:020}.wal")
}

/// Creates a log with records of the kinds 0 to 10, three per segment, and shuts it down.
fn sample() -> TempDir {
    let (directory, log) = create(&OPTIONS);
    for kind in 0..11 {
        log.force(&[Record::new(kind, &[kind; 900])]).unwrap();
    }
    log.shutdown().unwrap();
    assert!(directory.path().join(segment_name(4)).exists());
    assert!(!directory.path().join(segment_name(5)).exists());
    directory
}

/// Opens a sample, and checks that all of its records are there.
fn recover_sample(directory: &Path) -> Recovery {
    let mut kinds = Vec::new();
    let (_, recovery) = open(directory, &OPTIONS, |entry| kinds.push(entry.kind)).unwrap();
    assert!(kinds.into_iter().eq(0..11));
    recovery
}

fn files(directory: &Path) -> BTreeMap<String, Vec<u8>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(directory).unwrap() {
        let entry = entry.unwrap();
        files.insert(entry.file_name().into_string().unwrap(), fs::read(entry.path()).unwrap());
    }
    files
}

fn assert_rejected(directory: &Path, expected: &str) {
    let before = files(directory);
    let message = open(directory, &OPTIONS, |_| ()).unwrap_err().to_string();
    assert!(message.contains(expected), "{message}");
    assert!(before == files(directory), "a file was changed");
}

fn overwrite(directory: &Path, segment: u64, offset: usize, new: &[u8]) {
    let path = directory.join(segment_name(segment));
    let mut bytes = fs::read(&path).unwrap();
    bytes[offset..offset + new.len()].copy_from_slice(new);
    fs::write(path, bytes).unwrap();
}

/// That callers share fsyncs depends on timing, so the schedule tests check it instead.
#[test]
fn the_records_of_concurrent_callers_are_replayed_in_order() {
    let parent = tempdir().unwrap();
    let directory = parent.path().join("does not").join("exist yet");
    let (log, _) = open(&directory, &Options::new(1), |_| ()).unwrap();
    thread::scope(|scope| {
        for writer in 0..16_u8 {
            let log = &log;
            scope.spawn(move || {
                for count in 0..50 {
                    let body = [count];
                    log.force(&[Record::new(writer, &body), Record::new(writer, b"next")]).unwrap();
                }
            });
        }
    });
    assert_eq!(log.counts().durable, 1600);
    drop(log);

    let mut entries = Vec::new();
    let replay = |entry: Entry<'_>| entries.push((entry.sequence, entry.kind, entry.body.to_vec()));
    let (log, recovery) = open(&directory, &Options::new(1), replay).unwrap();
    assert_eq!(recovery, Recovery { last: 1600, torn_write: None });

    // The two records of each call are adjacent.
    let mut counts = [0; 16];
    for (pair, sequence) in entries.chunks(2).zip((1..).step_by(2)) {
        let (_, writer, _) = pair[0];
        let count = &mut counts[usize::from(writer)];
        assert_eq!(pair[0], (sequence, writer, vec![*count]));
        assert_eq!(pair[1], (sequence + 1, writer, b"next".to_vec()));
        *count += 1;
    }
    assert_eq!(counts, [50; 16]);
    assert_eq!(log.force(&[Record::new(0, b"")]).unwrap(), 1601);
}

#[test]
fn a_lazy_record_becomes_durable_with_the_next_force_or_on_drop() {
    let (directory, log) = create(&OPTIONS);
    log.append_lazy(&[Record::new(1, b"lazy")]).unwrap();
    assert_eq!(log.counts().durable, 0);
    assert_eq!(log.counts().syncs, 0);

    assert_eq!(log.force(&[Record::new(2, b"forced")]).unwrap(), 2);
    log.append_lazy(&[Record::new(1, b"lazy")]).unwrap();
    assert_eq!(log.force(&[]).unwrap(), 3);
    assert_eq!(log.counts().durable, 3);
    assert_eq!(log.counts().syncs, 2);

    log.append_lazy(&[Record::new(1, b"lazy")]).unwrap();
    drop(log);
    assert_eq!(recover(directory.path()).last, 4);
}

#[test]
fn lazy_records_do_not_accumulate_in_memory() {
    let (_directory, log) = create(&Options::new(1));
    for _ in 0..10 {
        log.append_lazy(&[Record::new(1, &vec![0; 1 << 20])]).unwrap();
    }
    assert!(log.counts().durable >= 5, "{:?}", log.counts());
}

#[test]
fn release_deletes_segments_but_keeps_the_latest_carried_record_of_each_kind() {
    let (directory, log) = create(&OPTIONS);
    let directory = directory.path();
    let filler = [Record::new(9, &[0; 900])];
    log.force(&[Record::carried(1, b"old"), Record::carried(2, b"other")]).unwrap();
    log.force(&[Record::carried(1, b"vote")]).unwrap();
    force_repeatedly(&log, 10, &filler);
    log.release(0).unwrap();
    assert!(directory.join(segment_name(1)).exists());

    let file_count = files(directory).len();
    log.release(u64::MAX).unwrap();
    assert_eq!(files(directory).len(), file_count - 1, "each commit deletes one segment");
    for _ in 0..file_count {
        log.release(0).unwrap();
    }
    assert_eq!(files(directory).len(), 3, "one segment, `newest` and `lock`");
    force_repeatedly(&log, 10, &filler);
    drop(log);

    let mut replayed = Vec::new();
    open(directory, &OPTIONS, |entry| replayed.push((entry.sequence, entry.kind))).unwrap();
    assert_eq!(replayed[..2], [(2, 2), (3, 1)]);
    let after_release = replayed.iter().filter(|(sequence, _)| *sequence > 13).count();
    assert_eq!(after_release, 10);
}

#[test]
fn segments_double_in_size_up_to_the_limit() {
    let (directory, log) = create(&Options { segment_bytes: 200_000, ..OPTIONS });
    force_repeatedly(&log, 20, &[Record::new(1, &[1; 3000]); 10]);

    let size = |number| fs::metadata(directory.path().join(segment_name(number))).unwrap().len();
    assert_eq!([1, 2, 3, 4].map(size), [1 << 16, 1 << 17, 200_192, 200_192]);
}

#[test]
fn a_large_carried_record_does_not_force_a_new_segment_per_commit() {
    let (directory, log) = create(&Options { max_record: 5000, ..OPTIONS });
    log.force(&[Record::carried(1, &[0; 5000])]).unwrap();
    force_repeatedly(&log, 12, &[Record::new(2, b"")]);
    assert!(files(directory.path()).len() < 8);
}

#[test]
fn corrupted_durable_data_is_reported_and_left_unchanged() {
    for (segment, corrupted, reported) in [
        (1, 520, 512),
        (2, 2700, 2048),
        (2, 3100, 3072),
        (3, 40, 0),
        (4, 1100, 1024),
        (4, 2100, 2048),
    ] {
        let directory = sample();
        overwrite(directory.path(), segment, corrupted, b"?");
        let expected = format!("{} is damaged at byte {reported}:", segment_name(segment));
        assert_rejected(directory.path(), &expected);
    }
}

#[test]
fn a_truncated_or_zeroed_segment_is_rejected() {
    let directory = sample();
    let path = directory.path().join(segment_name(4));
    let original = fs::read(&path).unwrap();
    for (bytes, expected) in
        [(&original[..2048], "size does not match"), (&[0; 4096], "no header"), (&[], "no header")]
    {
        fs::write(&path, bytes).unwrap();
        assert_rejected(directory.path(), expected);
    }
}

#[test]
fn a_missing_file_is_reported() {
    for file in [segment_name(2), segment_name(4), "newest".to_owned()] {
        let directory = sample();
        fs::remove_file(directory.path().join(&file)).unwrap();
        assert_rejected(directory.path(), &format!("{file} is damaged at byte 0"));
        assert_rejected(directory.path(), "is missing");
    }
}

#[test]
fn a_segment_under_the_wrong_name_is_rejected() {
    let directory = sample();
    let directory = directory.path();
    fs::copy(directory.join(segment_name(3)), directory.join(segment_name(2))).unwrap();
    assert_rejected(directory, "header belongs to another segment");
}

#[test]
fn the_format_version_is_optional_in_the_file_newest() {
    let directory = sample();
    fs::write(directory.path().join("newest"), 4_u64.to_le_bytes()).unwrap();
    recover_sample(directory.path());
}

#[test]
fn a_log_that_must_exist_is_not_created() {
    let directory = tempdir().unwrap();
    let must_exist = Options { must_exist: true, ..OPTIONS };
    let error = open(directory.path(), &must_exist, |_| ()).unwrap_err();
    assert!(matches!(error, OpenError::Corrupt { .. }), "{error}");

    open(directory.path(), &OPTIONS, |_| ()).unwrap();
    open(directory.path(), &must_exist, |_| ()).expect("an empty log exists");
}

#[test]
fn a_torn_write_is_removed_and_reported_once() {
    let directory = sample();
    // Replace the seal with a part of a batch.
    overwrite(directory.path(), 4, SAMPLE_END, &[0; 512]);
    overwrite(directory.path(), 4, SAMPLE_END + 100, &[7; 200]);

    let expected = TornWrite { file: segment_name(4), offset: SAMPLE_END as u64, bytes: 300 };
    assert_eq!(recover_sample(directory.path()).torn_write, Some(expected));
    assert_eq!(recover_sample(directory.path()).torn_write, None);
}

/// No later batch proves that the last one was durable. But a crash leaves sectors unwritten, and
/// does not flip bits.
#[test]
fn a_corrupted_last_batch_counts_as_torn_only_if_a_sector_is_all_zeros() {
    let directory = sample();
    let directory = directory.path();
    overwrite(directory, 4, SAMPLE_END, &[0; 512]);
    overwrite(directory, 4, SAMPLE_END - 500, b"?");
    let expected = format!("{} is damaged at byte {}", segment_name(4), SAMPLE_END - 1024);
    assert_rejected(directory, &expected);

    overwrite(directory, 4, SAMPLE_END - 512, &[0; 512]);
    assert!(recover(directory).torn_write.is_some());
}

#[test]
fn a_directory_cannot_be_opened_twice() {
    let (directory, _log) = create(&OPTIONS);
    let error = Wal::open(directory.path(), &OPTIONS, |_| ()).unwrap_err();
    assert!(matches!(error, OpenError::InUse(_)), "{error}");
}

#[test]
fn a_log_with_another_id_is_rejected() {
    let directory = sample();
    let error = open(directory.path(), &Options::new(0xbeef), |_| ()).unwrap_err();
    assert!(matches!(error, OpenError::OtherLog { found: 0xcafe, wanted: 0xbeef, .. }), "{error}");
}

#[test]
fn a_file_with_an_unknown_format_version_is_rejected() {
    for file in [segment_name(4), "newest".to_owned()] {
        let directory = sample();
        let path = directory.path().join(&file);
        let mut bytes = fs::read(&path).unwrap();
        assert_eq!(bytes[8..12], 1_u32.to_le_bytes());

        bytes[8] = 9;
        fs::write(path, bytes).unwrap();
        assert_rejected(directory.path(), &format!("{file} has format version 9"));
    }
}

#[test]
fn the_error_names_a_path_that_is_not_a_directory() {
    let directory = tempdir().unwrap();
    let file = directory.path().join("file");
    File::create(&file).unwrap();
    for path in [file.clone(), file.join("child")] {
        let message = Wal::open(&path, &OPTIONS, |_| ()).unwrap_err().to_string();
        assert!(message.starts_with(&format!("cannot open {}: ", path.display())), "{message}");
    }
}

#[test]
fn one_oversized_record_rejects_the_whole_call() {
    let (directory, log) = create(&OPTIONS);
    let error = log.force(&[Record::new(0, b"fits"), Record::new(1, &[0; 3001])]).unwrap_err();
    assert!(matches!(error, AppendError::TooLarge { bytes: 3001, limit: 3000 }), "{error}");

    // The limit applies to each record. Together they may be larger than a segment.
    assert_eq!(log.force(&[Record::new(0, &[0; 3000]); 5]).unwrap(), 5);
    drop(log);
    assert_eq!(recover(directory.path()).last, 5);
}

#[test]
fn a_panic_during_replay_leaves_the_log_intact_and_unlocked() {
    let directory = sample();
    catch_unwind(|| open(directory.path(), &OPTIONS, |_| panic!("an injected panic"))).unwrap_err();
    recover_sample(directory.path());
}

#[test]
fn options_that_are_out_of_range_are_rejected() {
    let directory = tempdir().unwrap();
    for options in [
        Options { segment_bytes: 4095, ..OPTIONS },
        Options { segment_bytes: (1 << 30) + 1, ..OPTIONS },
        Options { max_record: (1 << 28) + 1, ..OPTIONS },
    ] {
        catch_unwind(|| open(directory.path(), &options, |_| ())).unwrap_err();
    }
    assert!(files(directory.path()).is_empty());
}
