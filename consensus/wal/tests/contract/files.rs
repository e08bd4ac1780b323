//! On real files.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::panic::catch_unwind;
use std::path::Path;
use std::thread;

use tempfile::{TempDir, tempdir};
use wal::{AppendError, Cut, Entry, OpenError, Options, Record, Recovery, Wal};

fn options() -> Options {
    Options { segment_bytes: 4096, max_record: 3000, ..Options::new(0xcafe) }
}

fn open(
    folder: &Path,
    options: &Options,
    mut replay: impl FnMut(Entry<'_>),
) -> Result<(Wal, Recovery), OpenError> {
    loop {
        match Wal::open(folder, options, &mut replay) {
            // A process that another test starts has what is open here, until it becomes its program.
            Err(OpenError::InUse(_)) => thread::yield_now(),
            opened => return opened,
        }
    }
}

fn name(segment: u64) -> String {
    format!("{segment:020}.wal")
}

/// Three segments with three records each, and one with two, whose kinds are 0 to 10. It was shut down.
fn sample() -> TempDir {
    let folder = tempdir().unwrap();
    let (log, _) = open(folder.path(), &options(), |_| ()).unwrap();
    for kind in 0..11 {
        log.force(&[Record::new(kind, &[kind; 900])]).unwrap();
    }
    log.shutdown().unwrap();
    assert!(folder.path().join(name(4)).exists() && !folder.path().join(name(5)).exists());
    folder
}

/// Opens a sample, in which nothing may be missing.
fn is_whole(folder: &Path) -> Recovery {
    let mut kinds = Vec::new();
    let (_, recovery) = open(folder, &options(), |entry| kinds.push(entry.kind)).unwrap();
    assert!(kinds.into_iter().eq(0..11));
    recovery
}

fn contents(folder: &Path) -> BTreeMap<String, Vec<u8>> {
    let files = fs::read_dir(folder).unwrap().map(|file| file.unwrap());
    files
        .map(|file| (file.file_name().into_string().unwrap(), fs::read(file.path()).unwrap()))
        .collect()
}

fn is_refused(folder: &Path, says: &str) {
    let before = contents(folder);
    let error = open(folder, &options(), |_| ()).unwrap_err().to_string();
    assert!(error.contains(says), "{error}");
    assert!(before == contents(folder), "something was changed");
}

fn edit(folder: &Path, segment: u64, offset: usize, new: &[u8]) {
    let path = folder.join(name(segment));
    let mut bytes = fs::read(&path).unwrap();
    bytes[offset..offset + new.len()].copy_from_slice(new);
    fs::write(path, bytes).unwrap();
}

#[test]
fn records_come_back_in_order_and_callers_share_fsyncs() {
    let folder = tempdir().unwrap();
    let deep = folder.path().join("made").join("on the way");
    let (log, _) = open(&deep, &Options::new(1), |_| ()).unwrap();
    thread::scope(|scope| {
        for writer in 0..16_u8 {
            let log = &log;
            scope.spawn(move || {
                for count in 0..50 {
                    log.force(&[Record::new(writer, &[count]), Record::new(writer, b"next")])
                        .unwrap();
                }
            });
        }
    });
    assert_eq!(log.counts().durable, 1600);
    assert!(log.counts().syncs < 700, "{:?}", log.counts());
    drop(log);
    let (mut found, mut counts) = (Vec::new(), [0; 16]);
    let take = |entry: Entry<'_>| found.push((entry.sequence, entry.kind, entry.body.to_vec()));
    let (log, recovery) = open(&deep, &Options::new(1), take).unwrap();
    for (pair, sequence) in found.chunks(2).zip((1..).step_by(2)) {
        let count = &mut counts[usize::from(pair[0].1)];
        let next = (sequence + 1, pair[0].1, b"next".to_vec());
        assert_eq!(pair, [(sequence, pair[0].1, vec![*count]), next]);
        *count += 1;
    }
    assert_eq!((counts, recovery), ([50; 16], Recovery { last: 1600, cut: None }));
    assert_eq!(log.force(&[Record::new(0, b"")]).unwrap(), 1601);
}

#[test]
fn a_lazy_record_goes_with_the_next_that_is_forced_and_at_the_end() {
    let folder = tempdir().unwrap();
    let (log, _) = open(folder.path(), &options(), |_| ()).unwrap();
    log.append_lazy(&[Record::new(1, b"lazy")]).unwrap();
    assert_eq!((log.counts().durable, log.counts().syncs), (0, 0));
    assert_eq!(log.force(&[Record::new(2, b"forced")]).unwrap(), 2);
    log.append_lazy(&[Record::new(1, b"lazy")]).unwrap();
    assert_eq!(log.force(&[]).unwrap(), 3, "it waits for all before");
    assert_eq!((log.counts().durable, log.counts().syncs), (3, 2));
    log.append_lazy(&[Record::new(1, b"lazy")]).unwrap();
    drop(log);
    assert_eq!(open(folder.path(), &options(), |_| ()).unwrap().1.last, 4);
}

#[test]
fn lazy_records_do_not_fill_the_memory() {
    let folder = tempdir().unwrap();
    let (log, _) = open(folder.path(), &Options::new(1), |_| ()).unwrap();
    for _ in 0..10 {
        log.append_lazy(&[Record::new(1, &vec![0; 1 << 20])]).unwrap();
    }
    assert!(log.counts().durable >= 5, "{:?}", log.counts());
}

#[test]
fn released_segments_go_but_the_last_carried_record_of_each_kind_stays() {
    let folder = tempdir().unwrap();
    let (log, _) = open(folder.path(), &options(), |_| ()).unwrap();
    log.force(&[Record::carried(1, b"old"), Record::carried(2, b"other")]).unwrap();
    log.force(&[Record::carried(1, b"vote")]).unwrap();
    let fill = || (0..10).for_each(|_| _ = log.force(&[Record::new(9, &[0; 900])]).unwrap());
    fill();
    log.release(0).unwrap();
    assert!(folder.path().join(name(1)).exists());
    let segments = contents(folder.path()).len();
    log.release(u64::MAX).unwrap();
    assert_eq!(contents(folder.path()).len(), segments - 1, "nobody waits for all of them");
    (0..segments).for_each(|_| log.release(0).unwrap());
    assert_eq!(contents(folder.path()).len(), 3, "a segment, which is the newest, and the lock");
    fill();
    drop(log);
    let mut found = Vec::new();
    open(folder.path(), &options(), |entry| found.push((entry.sequence, entry.kind))).unwrap();
    assert_eq!(found[..2], [(2, 2), (3, 1)], "as they were last, in order");
    let later = found.iter().filter(|(sequence, _)| *sequence > 13).count();
    assert_eq!(later, 10, "they came after the release");
}

#[test]
fn segments_grow_with_the_log() {
    let folder = tempdir().unwrap();
    let (log, _) =
        open(folder.path(), &Options { segment_bytes: 200_000, ..options() }, |_| ()).unwrap();
    (0..20).for_each(|_| _ = log.force(&[Record::new(1, &[1; 3000]); 10]).unwrap());
    let size = |segment| fs::metadata(folder.path().join(name(segment))).unwrap().len();
    assert_eq!([1, 2, 3, 4].map(size), [1 << 16, 1 << 17, 200_192, 200_192]);
}

#[test]
fn a_large_carried_record_leaves_room_for_others() {
    let folder = tempdir().unwrap();
    let (log, _) = open(folder.path(), &Options { max_record: 5000, ..options() }, |_| ()).unwrap();
    log.force(&[Record::carried(1, &[0; 5000])]).unwrap();
    (0..12).for_each(|_| _ = log.force(&[Record::new(2, b"")]).unwrap());
    assert!(contents(folder.path()).len() < 8, "a segment for each record");
}

#[test]
fn damage_to_what_was_safe_is_refused_and_nothing_changed() {
    for (segment, offset, place) in [
        (1, 520, 512),
        (2, 2700, 2048),
        (2, 3100, 3072),
        (3, 40, 0),
        (4, 1100, 1024),
        (4, 2100, 2048),
    ] {
        let folder = sample();
        edit(folder.path(), segment, offset, b"?");
        is_refused(folder.path(), &format!("{} is damaged at byte {place}:", name(segment)));
    }
}

#[test]
fn a_segment_that_is_missing_or_another_is_refused() {
    let folder = sample();
    let folder = folder.path();
    let [second, third, newest] = [2, 3, 4].map(|segment| folder.join(name(segment)));
    let kept = fs::read(&newest).unwrap();
    for (bytes, says) in
        [(&kept[..2048], "not the length"), (&[0; 4096], "no header"), (&[], "no header")]
    {
        fs::write(&newest, bytes).unwrap();
        is_refused(folder, says);
    }
    fs::remove_file(&newest).unwrap();
    is_refused(folder, &format!("{} is damaged at byte 0: the file is missing", name(4)));
    fs::write(&newest, kept).unwrap();
    fs::remove_file(folder.join("newest")).unwrap();
    is_refused(folder, "newest is damaged at byte 0: it is missing, or older");
    fs::write(folder.join("newest"), 4_u64.to_le_bytes()).unwrap();
    fs::copy(third, &second).unwrap();
    is_refused(folder, "header is that of another segment");
    fs::remove_file(second).unwrap();
    is_refused(folder, &format!("{} is damaged at byte 0: the file is missing", name(2)));
}

#[test]
fn a_log_that_must_exist_is_not_made_anew() {
    let folder = tempdir().unwrap();
    let must_exist = Options { must_exist: true, ..options() };
    let refused =
        || matches!(open(folder.path(), &must_exist, |_| ()), Err(OpenError::Corrupt { .. }));
    assert!(refused());
    open(folder.path(), &options(), |_| ()).unwrap();
    assert!(!refused(), "it has no records, and is there");
}

/// Where the records of the sample end.
const END: usize = 512 + 512 + 2 * 1024;

#[test]
fn a_torn_end_is_cut_off_and_told() {
    let folder = sample();
    // In place of what says that all is safe.
    edit(folder.path(), 4, END, &[0; 512]);
    edit(folder.path(), 4, END + 100, &[7; 200]);
    let cut = Cut { file: name(4), offset: END as u64, bytes: 300 };
    assert_eq!(is_whole(folder.path()).cut, Some(cut));
    assert_eq!(is_whole(folder.path()).cut, None, "once is enough");
}

/// No later batch vouches for the last one. But a crash leaves sectors out, and flips no bit.
#[test]
fn a_bit_that_flipped_in_the_last_batch_is_no_torn_end() {
    let folder = sample();
    edit(folder.path(), 4, END, &[0; 512]);
    edit(folder.path(), 4, END - 500, b"?");
    is_refused(folder.path(), &format!("{} is damaged at byte {}", name(4), END - 1024));
    edit(folder.path(), 4, END - 512, &[0; 512]);
    assert!(open(folder.path(), &options(), |_| ()).unwrap().1.cut.is_some());
}

#[test]
fn a_folder_has_one_log_and_one_owner() {
    let folder = sample();
    let (log, _) = open(folder.path(), &options(), |_| ()).unwrap();
    let again = Wal::open(folder.path(), &options(), |_| ()).unwrap_err();
    assert!(matches!(again, OpenError::InUse(_)), "{again}");
    drop(log);
    let other = open(folder.path(), &Options::new(0xbeef), |_| ()).unwrap_err();
    assert!(matches!(other, OpenError::OtherLog { found: 0xcafe, wanted: 0xbeef, .. }), "{other}");
}

#[test]
fn a_file_with_an_unknown_format_version_is_refused() {
    for file in [name(4), "newest".to_owned()] {
        let folder = sample();
        let path = folder.path().join(&file);
        let mut bytes = fs::read(&path).unwrap();
        assert_eq!(bytes[8..12], 1_u32.to_le_bytes());

        bytes[8] = 9;
        fs::write(path, bytes).unwrap();
        is_refused(folder.path(), &format!("{file} has format version 9"));
    }
}

#[test]
fn a_file_in_the_place_of_the_folder_is_named() {
    let folder = tempdir().unwrap();
    let file = folder.path().join("file");
    File::create(&file).unwrap();
    for wrong in [file.clone(), file.join("beneath")] {
        let error = Wal::open(&wrong, &options(), |_| ()).unwrap_err().to_string();
        assert!(error.starts_with(&format!("cannot open {}: ", wrong.display())), "{error}");
    }
}

#[test]
fn a_record_over_the_limit_is_refused_with_its_neighbours() {
    let folder = tempdir().unwrap();
    let (log, _) = open(folder.path(), &options(), |_| ()).unwrap();
    let error = log.force(&[Record::new(0, b"fits"), Record::new(1, &[0; 3001])]).unwrap_err();
    assert!(matches!(error, AppendError::TooLarge { bytes: 3001, limit: 3000 }), "{error}");
    assert_eq!(log.force(&[Record::new(0, &[0; 3000]); 5]).unwrap(), 5, "more than a segment");
    drop(log);
    assert_eq!(open(folder.path(), &options(), |_| ()).unwrap().1.last, 5);
}

#[test]
fn a_panic_of_replay_opens_nothing() {
    let folder = sample();
    assert!(catch_unwind(|| open(folder.path(), &options(), |_| panic!("planned"))).is_err());
    is_whole(folder.path());
}
