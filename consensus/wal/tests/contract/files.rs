//! Tests of the write-ahead log on real files: what it replays, what it deletes, and what damage it
//! reports.
//!
//! A log is a directory of numbered segment files, plus the manifest `newest` and the file `lock`.
//! Many tests damage a `sample` log, whose segments have this layout:
//!
//! | Offset | Contents |
//! |---|---|
//! | 0 | the header |
//! | 512 | an empty batch |
//! | 1024, 2048, 3072 | one batch each, with one record |
//!
//! The fourth and last segment has only two records. They are followed by the *seal*, an empty batch
//! that a clean shutdown writes.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::panic::catch_unwind;
use std::path::Path;
use std::process::{Command, Stdio};
use std::{env, thread};

use tempfile::{TempDir, tempdir};
use wal::{AppendError, Entry, OpenError, Options, Record, Recovery, TornWrite, Wal};

const OPTIONS: Options = Options { segment_bytes: 4096, max_record: 3000, ..Options::new(0xcafe) };

/// The end of the records in the last segment of the [`sample`], where its seal begins.
const SAMPLE_END: usize = 512 + 512 + 2 * 1024;

/// A sector of free space, which is also what a crash leaves of a sector that was not written.
const UNWRITTEN: [u8; 512] = [0xa5; 512];

fn create(options: &Options) -> (TempDir, Wal) {
    let directory = tempdir().unwrap();
    let (log, _) = Wal::open(directory.path(), options, |_| ()).unwrap();
    (directory, log)
}

fn recover(directory: &Path) -> Recovery {
    let (_, recovery) = Wal::open(directory, &OPTIONS, |_| ()).unwrap();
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
    drop(log);
    assert!(directory.path().join(segment_name(4)).exists());
    assert!(!directory.path().join(segment_name(5)).exists());
    directory
}

/// Opens a sample, and checks that all of its records are there.
fn recover_sample(directory: &Path) -> Recovery {
    let mut kinds = Vec::new();
    let (_, recovery) = Wal::open(directory, &OPTIONS, |entry| kinds.push(entry.kind)).unwrap();
    assert!(kinds.into_iter().eq(0..11));
    recovery
}

/// Returns the name and the contents of every file.
fn files(directory: &Path) -> BTreeMap<String, Vec<u8>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(directory).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name().into_string().unwrap();
        // The lock file is empty, and Windows refuses to read it while it is locked.
        let bytes = if name == "lock" { Vec::new() } else { fs::read(entry.path()).unwrap() };
        files.insert(name, bytes);
    }
    files
}

fn is_written(directory: &TempDir, body: &[u8]) -> bool {
    let files = files(directory.path());
    files.values().any(|bytes| bytes.windows(body.len()).any(|window| window == body))
}

/// Checks that opening fails with a message that contains `expected`, and changes no file.
fn assert_rejected(directory: &Path, expected: &str) {
    let before = files(directory);
    let message = Wal::open(directory, &OPTIONS, |_| ()).unwrap_err().to_string();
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
    #[derive(Debug, PartialEq)]
    struct Replayed {
        sequence: u64,
        kind: u8,
        body: Vec<u8>,
    }

    const WRITERS: u8 = 16;
    const CALLS_PER_WRITER: u8 = 50;
    let total_records = 2 * u64::from(WRITERS) * u64::from(CALLS_PER_WRITER);

    let parent = tempdir().unwrap();
    let directory = parent.path().join("does not").join("exist yet");
    let (log, _) = Wal::open(&directory, &Options::new(1), |_| ()).unwrap();

    // Each call appends two records, whose kind is the index of the writer.
    thread::scope(|scope| {
        for writer in 0..WRITERS {
            let log = &log;
            scope.spawn(move || {
                for count in 0..CALLS_PER_WRITER {
                    let body = [count];
                    log.force(&[Record::new(writer, &body), Record::new(writer, b"next")]).unwrap();
                }
            });
        }
    });
    drop(log);

    let mut entries = Vec::new();
    let replay = |entry: Entry<'_>| {
        let Entry { sequence, kind, body } = entry;
        entries.push(Replayed { sequence, kind, body: body.to_vec() });
    };
    let (log, recovery) = Wal::open(&directory, &Options::new(1), replay).unwrap();
    assert_eq!(recovery, Recovery { last: total_records, torn_write: None });

    // The two records of each call are adjacent, and each writer's calls are in order.
    let mut counts = [0; WRITERS as usize];
    for (pair, sequence) in entries.chunks(2).zip((1..).step_by(2)) {
        let kind = pair[0].kind;
        let count = &mut counts[usize::from(kind)];
        assert_eq!(pair[0], Replayed { sequence, kind, body: vec![*count] });
        assert_eq!(pair[1], Replayed { sequence: sequence + 1, kind, body: b"next".to_vec() });
        *count += 1;
    }
    assert_eq!(counts, [CALLS_PER_WRITER; WRITERS as usize]);

    let next = log.force(&[Record::new(0, b"")]).unwrap();
    assert_eq!(next, total_records + 1, "the numbering continues after a restart");
}

#[test]
fn a_lazy_record_becomes_durable_with_the_next_force_or_on_drop() {
    let (directory, log) = create(&OPTIONS);
    log.append_lazy(&[Record::new(1, b"lazy")]).unwrap();
    assert!(!is_written(&directory, b"lazy"));

    assert_eq!(log.force(&[]).unwrap(), 1);
    assert!(is_written(&directory, b"lazy"));

    log.append_lazy(&[Record::new(1, b"lazy")]).unwrap();
    drop(log);
    assert_eq!(recover(directory.path()).last, 2);
}

#[test]
fn lazy_records_do_not_accumulate_in_memory() {
    let (directory, log) = create(&Options::new(1));

    // These records have 1 MiB each, and the log commits once more than 4 MiB are waiting.
    for _ in 0..10 {
        log.append_lazy(&[Record::new(1, &vec![b'x'; 1 << 20])]).unwrap();
    }
    assert!(is_written(&directory, b"xxxxxxxx"));
}

#[test]
fn release_deletes_the_segments_that_have_only_earlier_records() {
    let sample = sample();
    let directory = sample.path();
    let (log, _) = Wal::open(directory, &OPTIONS, |_| ()).unwrap();

    log.release(3).unwrap();
    assert!(directory.join(segment_name(1)).exists(), "it has record 3");
    log.release(u64::MAX).unwrap();
    assert_eq!(files(directory).len(), 3, "one segment, `newest` and `lock`");

    // `u64::MAX` has released only the 11 records that existed then, so these must be kept.
    force_repeatedly(&log, 10, &[Record::new(9, &[0; 900])]);
    drop(log);

    let mut replayed = Vec::new();
    Wal::open(directory, &OPTIONS, |entry| replayed.push(entry.sequence)).unwrap();
    assert_eq!(replayed, (12..=21).collect::<Vec<_>>());
}

#[test]
fn segments_double_in_size_up_to_the_limit() {
    let (directory, log) = create(&Options { segment_bytes: 200_000, ..OPTIONS });
    force_repeatedly(&log, 20, &[Record::new(1, &[1; 3000]); 10]);

    // The limit is rounded up to a whole number of 512-byte sectors.
    let size = |number| fs::metadata(directory.path().join(segment_name(number))).unwrap().len();
    assert_eq!([1, 2, 3, 4].map(size), [1 << 16, 1 << 17, 200_192, 200_192]);
}

#[test]
fn corrupted_durable_data_is_reported_and_left_unchanged() {
    /// The error reports the offset of the header or batch that contains the corrupted byte.
    struct Case {
        segment: u64,
        corrupted: usize,
        reported: usize,
    }

    let cases = [
        Case { segment: 1, corrupted: 520, reported: 512 },
        Case { segment: 2, corrupted: 2700, reported: 2048 },
        Case { segment: 2, corrupted: 3100, reported: 3072 },
        Case { segment: 3, corrupted: 40, reported: 0 },
        Case { segment: 4, corrupted: 1100, reported: 1024 },
        Case { segment: 4, corrupted: 2100, reported: 2048 },
    ];
    for Case { segment, corrupted, reported } in cases {
        let directory = sample();
        overwrite(directory.path(), segment, corrupted, b"?");
        let expected = format!("{} is damaged at byte {reported}:", segment_name(segment));
        assert_rejected(directory.path(), &expected);
    }
}

#[test]
fn a_missing_file_is_reported() {
    for file in [segment_name(1), segment_name(2), segment_name(4), "newest".to_owned()] {
        let directory = sample();
        fs::remove_file(directory.path().join(&file)).unwrap();
        assert_rejected(directory.path(), &format!("{file} is damaged at byte 0"));
        assert_rejected(directory.path(), "is missing");
    }
}

#[test]
fn a_log_that_has_lost_all_segments_is_not_created_again() {
    let directory = sample();
    for number in 1..=4 {
        fs::remove_file(directory.path().join(segment_name(number))).unwrap();
    }
    assert_rejected(directory.path(), "is missing");
}

#[test]
fn a_segment_under_the_wrong_name_is_rejected() {
    let directory = sample();
    let directory = directory.path();
    fs::copy(directory.join(segment_name(3)), directory.join(segment_name(2))).unwrap();
    assert_rejected(directory, "header belongs to another segment");
}

#[test]
fn a_torn_write_is_removed_and_reported_once() {
    let directory = sample();
    // Replace the seal with a batch of which only the second sector has been written.
    overwrite(directory.path(), 4, SAMPLE_END, &UNWRITTEN);
    overwrite(directory.path(), 4, SAMPLE_END + 512, &[7; 200]);

    let expected = TornWrite { file: segment_name(4), offset: SAMPLE_END as u64, bytes: 712 };
    assert_eq!(recover_sample(directory.path()).torn_write, Some(expected));
    assert_eq!(recover_sample(directory.path()).torn_write, None);
}

/// Without the seal, nothing proves that the last batch was durable. But a crash only leaves sectors
/// unwritten and does not change bytes, so the two kinds of damage can still be told apart.
#[test]
fn a_damaged_last_batch_counts_as_torn_only_if_it_seems_to_have_an_unwritten_sector() {
    let start = SAMPLE_END - 1024;
    let damage = |offset, bytes: &[u8]| {
        let directory = sample();
        overwrite(directory.path(), 4, SAMPLE_END, &UNWRITTEN);
        overwrite(directory.path(), 4, offset, bytes);
        directory
    };

    let expected = format!("{} is damaged at byte {start}", segment_name(4));
    assert_rejected(damage(start + 600, b"?").path(), &expected);
    assert_rejected(damage(start + 512, &[0; 512]).path(), &expected);
    assert_rejected(damage(start, &[0; 1024]).path(), &expected);

    // The second sector looks as if it was never written.
    assert!(recover(damage(start + 512, &UNWRITTEN).path()).torn_write.is_some());
    // A wrong length makes the batch reach into the free space.
    assert!(recover(damage(start + 24, &1200_u32.to_le_bytes()).path()).torn_write.is_some());
}

#[test]
fn a_directory_cannot_be_opened_twice() {
    let (directory, _log) = create(&OPTIONS);
    let error = Wal::open(directory.path(), &OPTIONS, |_| ()).unwrap_err();
    assert!(matches!(error, OpenError::InUse(_)), "{error}");
}

/// A process that is being started has copies of all open files until it calls `exec`.
#[test]
fn a_directory_can_be_reopened_while_another_thread_starts_processes() {
    let directory = tempdir().unwrap();
    let starter = thread::spawn(|| {
        for _ in 0..100 {
            let mut command = Command::new(env::current_exe().unwrap());
            command.args(["--list", "no such test"]).stdout(Stdio::null()).status().unwrap();
        }
    });
    while !starter.is_finished() {
        recover(directory.path());
    }
}

#[test]
fn a_log_with_another_id_is_rejected() {
    let directory = sample();
    let error = Wal::open(directory.path(), &Options::new(0xbeef), |_| ()).unwrap_err();
    assert!(matches!(error, OpenError::OtherLog { found: 0xcafe, wanted: 0xbeef, .. }), "{error}");
}

#[test]
fn a_file_with_an_unknown_format_version_is_rejected() {
    for (file, version) in [(segment_name(4), 1), ("newest".to_owned(), 9)] {
        let directory = sample();
        let path = directory.path().join(&file);
        let mut bytes = fs::read(&path).unwrap();
        // Both files store the version in bytes 8 to 11.
        assert_eq!(bytes[8..12], 2_u32.to_le_bytes());

        bytes[8] = version;
        fs::write(path, bytes).unwrap();
        assert_rejected(directory.path(), &format!("{file} has format version {version}"));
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
    let last = log.force(&[Record::new(0, &[0; 3000]); 5]).unwrap();
    assert_eq!(last, 5, "the rejected call has appended nothing");
    drop(log);
    assert_eq!(recover(directory.path()).last, 5);
}

#[test]
fn a_panic_during_replay_leaves_the_log_intact_and_unlocked() {
    let directory = sample();
    catch_unwind(|| Wal::open(directory.path(), &OPTIONS, |_| panic!("an injected panic")))
        .unwrap_err();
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
        catch_unwind(|| Wal::open(directory.path(), &options, |_| ())).unwrap_err();
    }
    assert!(files(directory.path()).is_empty());
}
