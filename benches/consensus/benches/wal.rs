//! What it costs to make a record safe, and what it brings to share fsyncs.

use std::fs::File;
use std::io::{self, Seek, SeekFrom, Write};
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use benches::{Contender, Scenario, race, settings};
use criterion::{Criterion, criterion_group, criterion_main};
use okaywal::{Configuration, Entry, EntryId, LogManager, SegmentReader, WriteAheadLog};
use tempfile::TempDir;
use wal::{Options, Record, Wal};

const SIZE: u64 = 16 << 20;

/// On the disk that builds are on; a folder for temporary files may be in memory.
fn folder() -> TempDir {
    TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).expect("the target directory is writable")
}

/// Needs nothing of what was written.
#[derive(Debug)]
struct Forgetful;

impl LogManager for Forgetful {
    fn recover(&mut self, _: &mut Entry<'_>) -> io::Result<()> {
        Ok(())
    }

    fn checkpoint_to(
        &mut self,
        _: EntryId,
        _: &mut SegmentReader,
        _: &WriteAheadLog,
    ) -> io::Result<()> {
        Ok(())
    }
}

fn okaywal(folder: &Path) -> WriteAheadLog {
    let log = Configuration::default_for(folder).preallocate_bytes(SIZE as u32);
    log.checkpoint_after_bytes(SIZE).open(Forgetful).expect("a new folder")
}

/// A file of zeros, written from its beginning again when it is full.
fn zeros(folder: &Path) -> Mutex<(File, u64)> {
    let mut file = File::create(folder.join("file")).expect("a new folder");
    file.write_all(&vec![0; SIZE as usize]).expect("there is room");
    file.sync_all().expect("the disk works");
    Mutex::new((file, 0))
}

fn write_and_sync((file, end): &mut (File, u64), record: &[u8]) -> io::Result<()> {
    file.seek(SeekFrom::Start(*end % SIZE))?;
    *end += 512;
    file.write_all(record)?;
    file.sync_data()
}

/// Each thread makes one record after the other safe, for a while.
fn forces(threads: usize, force: impl Fn(&[u8]) + Sync) -> impl Fn(u64) -> Duration {
    move |operations| {
        let race = race(threads, Duration::from_millis(60), |caller| {
            while caller.next_call() {
                force(&[7; 64]);
            }
        });
        race.time_of(operations)
    }
}

/// `wal/force` by threads: each appends 64 bytes and waits until they are safe, again and again; how long
/// a record takes. `fsync-each` shares nothing.
fn force(criterion: &mut Criterion) {
    let mut scenario = Scenario::new(criterion, "wal/force");
    for threads in [1, 64] {
        let folders = [folder(), folder(), folder()];
        let [ours, other, file] = folders.each_ref().map(TempDir::path);
        let (ours, _) = Wal::open(ours, &Options::new(1), |_| ()).expect("a new folder");
        let (other, file) = (okaywal(other), zeros(file));
        let ours = |record: &[u8]| {
            let last = ours.force(&[Record::new(1, record)]).expect("the disk works");
            if last % 100_000 == 0 {
                ours.release(last).expect("the disk works");
            }
        };
        let other = |record: &[u8]| {
            let mut entry = other.begin_entry().expect("the disk works");
            entry.write_chunk(record).expect("the disk works");
            entry.commit().expect("the disk works");
        };
        let alone = |record: &[u8]| {
            write_and_sync(&mut file.lock().expect("no panic"), record).expect("the disk works");
        };
        let all = vec![
            Contender::new("wal", forces(threads, ours)),
            Contender::new("okaywal", forces(threads, other)),
            Contender::new("fsync-each", forces(threads, alone)),
        ];
        scenario.compare(threads, all);
    }
}

criterion_group! {
    name = all;
    config = settings();
    targets = force
}
criterion_main!(all);
