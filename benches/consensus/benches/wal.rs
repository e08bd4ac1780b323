//! The cost of making a record durable, with and without group commit.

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

/// Creates a folder next to the build output, because the system's temporary folder may be in
/// memory.
fn folder() -> TempDir {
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

fn okaywal(folder: &Path) -> WriteAheadLog {
    let log = Configuration::default_for(folder).preallocate_bytes(SIZE as u32);
    log.checkpoint_after_bytes(SIZE).open(NoRecovery).unwrap()
}

/// A preallocated file that is synced after every record, and overwritten when it is full.
struct PlainFile {
    file: File,
    end: u64,
}

impl PlainFile {
    fn create(folder: &Path) -> io::Result<Self> {
        let mut file = File::create(folder.join("file"))?;
        file.write_all(&vec![0; SIZE as usize])?;
        file.sync_all()?;
        Ok(Self { file, end: 0 })
    }

    fn write_and_sync(&mut self, record: &[u8]) -> io::Result<()> {
        self.file.seek(SeekFrom::Start(self.end % SIZE))?;
        self.end += 512;
        self.file.write_all(record)?;
        self.file.sync_data()
    }
}

/// Measures threads that each make one record after another durable.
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

/// `wal/force` by threads: the time per record, when each thread appends 64 bytes and waits until
/// they are durable. `fsync-each` syncs every record separately.
fn force(criterion: &mut Criterion) {
    let mut scenario = Scenario::new(criterion, "wal/force");
    for threads in [1, 64] {
        let folders = [folder(), folder(), folder()];
        let [ours, theirs, file] = folders.each_ref().map(TempDir::path);
        let (ours, _) = Wal::open(ours, &Options::new(1), |_| ()).unwrap();
        let theirs = okaywal(theirs);
        let file = Mutex::new(PlainFile::create(file).unwrap());
        let ours = |record: &[u8]| {
            let last = ours.force(&[Record::new(1, record)]).unwrap();
            if last % 100_000 == 0 {
                ours.release(last).unwrap();
            }
        };
        let theirs = |record: &[u8]| {
            let mut entry = theirs.begin_entry().unwrap();
            entry.write_chunk(record).unwrap();
            entry.commit().unwrap();
        };
        let fsync_each = |record: &[u8]| {
            file.lock().unwrap().write_and_sync(record).unwrap();
        };
        let all = vec![
            Contender::new("wal", forces(threads, ours)),
            Contender::new("okaywal", forces(threads, theirs)),
            Contender::new("fsync-each", forces(threads, fsync_each)),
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
