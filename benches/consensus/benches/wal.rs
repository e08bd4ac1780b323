//! The cost of making a record durable, with and without group commit.
//!
//! A sync takes far longer than a write. With group commit, threads that wait at the same time share
//! one sync, so the time per record falls as threads are added. A plain file is the baseline.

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

/// The number of bytes that are preallocated for the plain file and for `okaywal`'s log.
const FILE_SIZE: u64 = 16 << 20;

/// Each record of the plain file starts in a new sector.
const SECTOR_SIZE: u64 = 512;

const RECORD: [u8; 64] = [7; 64];

/// Old records are released after this many, so that the log does not fill the disk.
const RELEASE_INTERVAL: u64 = 100_000;

/// How long the threads run for one sample.
const SAMPLE_TIME: Duration = Duration::from_millis(60);

/// `wal/force` by threads: the time per record, when each thread appends 64 bytes and waits until
/// they are durable. `fsync-each` syncs every record separately.
fn force(criterion: &mut Criterion) {
    let mut scenario = Scenario::new(criterion, "wal/force");
    for threads in [1, 64] {
        let folders = [temp_folder(), temp_folder(), temp_folder()];
        let [wal_folder, okaywal_folder, file_folder] = folders.each_ref().map(TempDir::path);
        let (wal, _) = Wal::open(wal_folder, &Options::new(1), |_| ()).unwrap();
        let okaywal = open_okaywal(okaywal_folder);
        let file = Mutex::new(PlainFile::create(file_folder).unwrap());

        let force_wal = |record: &[u8]| {
            let last = wal.force(&[Record::new(1, record)]).unwrap();
            if last.is_multiple_of(RELEASE_INTERVAL) {
                wal.release(last).unwrap();
            }
        };
        let force_okaywal = |record: &[u8]| {
            let mut entry = okaywal.begin_entry().unwrap();
            entry.write_chunk(record).unwrap();
            entry.commit().unwrap();
        };
        let fsync_each = |record: &[u8]| {
            file.lock().unwrap().write_and_sync(record).unwrap();
        };

        let contenders = vec![
            Contender::new("wal", timer(threads, force_wal)),
            Contender::new("okaywal", timer(threads, force_okaywal)),
            Contender::new("fsync-each", timer(threads, fsync_each)),
        ];
        scenario.compare(threads, contenders);
    }
}

/// Measures threads that each make one record after another durable.
fn timer(threads: usize, force: impl Fn(&[u8]) + Sync) -> impl Fn(u64) -> Duration {
    move |operations| {
        let race = race(threads, SAMPLE_TIME, |caller| {
            while caller.next_call() {
                force(&RECORD);
            }
        });
        race.time_of(operations)
    }
}

/// Creates a folder next to the build output, because the system's temporary folder may be in
/// memory.
fn temp_folder() -> TempDir {
    TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).expect("the target directory is writable")
}

/// Ignores the contents of an `okaywal` log.
#[derive(Debug)]
struct NoRecovery;

impl LogManager for NoRecovery {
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

fn open_okaywal(folder: &Path) -> WriteAheadLog {
    let log = Configuration::default_for(folder).preallocate_bytes(FILE_SIZE as u32);
    log.checkpoint_after_bytes(FILE_SIZE).open(NoRecovery).unwrap()
}

/// A preallocated file that is synced after every record, and overwritten when it is full.
struct PlainFile {
    file: File,
    end: u64,
}

impl PlainFile {
    fn create(folder: &Path) -> io::Result<Self> {
        let mut file = File::create(folder.join("file"))?;
        file.write_all(&vec![0; FILE_SIZE as usize])?;
        file.sync_all()?;
        Ok(Self { file, end: 0 })
    }

    fn write_and_sync(&mut self, record: &[u8]) -> io::Result<()> {
        self.file.seek(SeekFrom::Start(self.end % FILE_SIZE))?;
        self.end += SECTOR_SIZE;
        self.file.write_all(record)?;
        self.file.sync_data()
    }
}

criterion_group! {
    name = all;
    config = settings();
    targets = force
}
criterion_main!(all);
