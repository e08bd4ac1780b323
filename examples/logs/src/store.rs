//! Keeps the latest lines in a write-ahead log, with a copy in memory for the readers.
//!
//! A batch of lines and the positions up to which their files were read are one record of the
//! log, so a crash keeps both or neither. That is why no line of a file is lost or stored twice.
//!
//! The writer owns the [`Store`], which therefore needs no lock. It shares only the [`Lines`], and
//! adds a batch to them after the sync, so a reader never sees a line that a crash could take back.

use std::collections::{HashMap, VecDeque};
use std::fs::{self, DirBuilder, File};
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::Path;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use anyhow::ensure;
use borsh::{BorshDeserialize, BorshSerialize};
use parking_lot::Mutex;
use wal::{Options, Wal};

use crate::tail::{FileId, Position};

/// The version of the encoding of [`Record`]. It is stored as the kind of every record.
const VERSION: u8 = 3;
/// "logs" in ASCII.
const WAL_ID: u64 = 0x6c6f_6773;
const WAL: Options =
    Options { segment_bytes: 1 << 20, max_record: 64 << 20, ..Options::new(WAL_ID) };
/// Deleting old lines costs a checkpoint, so it waits until there are this many bytes to delete.
const EXCESS_BYTES: usize = 1 << 20;

pub(crate) struct Store {
    wal: Wal,
    keep_bytes: usize,
    contents: Contents,
}

/// What the records of the log add up to.
#[derive(Default)]
struct Contents {
    positions: HashMap<FileId, Position>,
    lines: Lines,
    bytes: usize,
}

/// The stored lines. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Lines(Arc<Mutex<Snapshot>>);

/// The stored batches at one moment, oldest first.
#[derive(Clone, Default)]
pub(crate) struct Snapshot(VecDeque<Arc<Batch>>);

struct Batch {
    /// The number of its record in the log.
    sequence: u64,
    time: i64,
    chunks: Vec<Chunk>,
    bytes: usize,
}

pub(crate) struct Line<'a> {
    /// When it was stored, as a Unix time in milliseconds.
    pub(crate) time: i64,
    pub(crate) source: &'a str,
    pub(crate) text: &'a str,
}

/// Consecutive lines from one source.
#[derive(Default, BorshSerialize, BorshDeserialize)]
pub(crate) struct Chunk {
    pub(crate) source: String,
    /// The lines, separated by newlines.
    pub(crate) text: String,
    pub(crate) update: Option<Update>,
}

/// A change to the positions, which is stored atomically with the lines of its chunk.
#[derive(BorshSerialize, BorshDeserialize)]
pub(crate) enum Update {
    Advance(FileId, Position),
    Forget(FileId),
}

#[derive(BorshSerialize, BorshDeserialize)]
enum Record {
    Batch {
        time: i64,
        chunks: Vec<Chunk>,
    },
    /// The positions of all files, which make the updates in earlier records unnecessary.
    Checkpoint(HashMap<FileId, Position>),
}

impl Store {
    /// Opens or creates a store that keeps at least the latest `keep_bytes` of lines.
    pub(crate) fn open(folder: &Path, keep_bytes: usize) -> anyhow::Result<Self> {
        prepare_private_folder(folder)?;
        let mut records = Vec::new();
        // Opening the log also locks it, which keeps a second process out.
        let (wal, recovery) = Wal::open(folder.join("wal"), &WAL, |entry| {
            records.push((entry.sequence, decode(entry.kind, entry.body)));
        })?;
        if let Some(torn) = recovery.torn_write {
            tracing::warn!(
                "removed {} bytes of an incomplete write from {}",
                torn.bytes,
                torn.file
            );
        }
        let mut contents = Contents::default();
        for (sequence, record) in records {
            contents.apply(sequence, record?);
        }
        Ok(Self { wal, keep_bytes, contents })
    }

    /// Returns where to resume reading each file.
    pub(crate) fn positions(&self) -> HashMap<FileId, Position> {
        self.contents.positions.clone()
    }

    pub(crate) fn lines(&self) -> Lines {
        self.contents.lines.clone()
    }

    /// Stores a batch with one sync, and blocks until it is durable.
    pub(crate) fn append(&mut self, chunks: Vec<Chunk>) -> anyhow::Result<()> {
        let time = UNIX_EPOCH.elapsed()?.as_millis() as i64;
        self.write(Record::Batch { time, chunks })?;
        if self.contents.bytes > self.keep_bytes + EXCESS_BYTES {
            // The records that are about to go may hold the only position of a quiet file.
            self.write(Record::Checkpoint(self.positions()))?;
            let first_kept = self.contents.shrink_to(self.keep_bytes);
            self.wal.release(first_kept)?;
        }
        Ok(())
    }

    /// Marks the log as complete, so that later damage is not mistaken for a crash.
    pub(crate) fn close(self) -> anyhow::Result<()> {
        Ok(self.wal.shutdown()?)
    }

    fn write(&mut self, record: Record) -> anyhow::Result<()> {
        let body = borsh::to_vec(&record)?;
        let sequence = self.wal.force(&[wal::Record::new(VERSION, &body)])?;
        self.contents.apply(sequence, record);
        Ok(())
    }
}

impl Contents {
    /// Applies a record that was just written, or that is being replayed after a restart.
    fn apply(&mut self, sequence: u64, record: Record) {
        match record {
            Record::Batch { time, chunks } => {
                for update in chunks.iter().filter_map(|chunk| chunk.update.as_ref()) {
                    match update {
                        Update::Advance(file, position) => self.positions.insert(*file, *position),
                        Update::Forget(file) => self.positions.remove(file),
                    };
                }
                let bytes = chunks.iter().map(Chunk::size).sum();
                self.bytes += bytes;
                let batch = Arc::new(Batch { sequence, time, chunks, bytes });
                self.lines.0.lock().0.push_back(batch);
            }
            Record::Checkpoint(positions) => self.positions = positions,
        }
    }

    /// Drops the batches that are not needed for `keep_bytes`, and returns the sequence number of
    /// the oldest one that is left.
    fn shrink_to(&mut self, keep_bytes: usize) -> u64 {
        let Snapshot(batches) = &mut *self.lines.0.lock();
        while self.bytes - batches[0].bytes >= keep_bytes {
            self.bytes -= batches[0].bytes;
            batches.pop_front();
        }
        batches[0].sequence
    }
}

impl Lines {
    /// Copies only the pointers to the batches, so that a slow search never delays the writer.
    pub(crate) fn snapshot(&self) -> Snapshot {
        self.0.lock().clone()
    }
}

impl Snapshot {
    /// Returns the lines whose text or source contains `filter`, oldest first.
    pub(crate) fn matching(&self, filter: &str) -> impl DoubleEndedIterator<Item = Line<'_>> {
        let lines = self.0.iter().flat_map(|batch| batch.lines());
        lines.filter(move |line| line.text.contains(filter) || line.source.contains(filter))
    }

    pub(crate) fn bytes(&self) -> usize {
        self.0.iter().map(|batch| batch.bytes).sum()
    }

    /// Whether older lines were deleted to make space.
    pub(crate) fn has_deleted_lines(&self) -> bool {
        self.0.front().is_some_and(|oldest| oldest.sequence > 1)
    }
}

impl Batch {
    fn lines(&self) -> impl DoubleEndedIterator<Item = Line<'_>> {
        self.chunks.iter().flat_map(|chunk| {
            chunk.text.lines().map(|text| Line { time: self.time, source: &chunk.source, text })
        })
    }
}

impl Chunk {
    /// Returns roughly how many bytes of memory the chunk takes.
    pub(crate) fn size(&self) -> usize {
        size_of::<Self>() + self.source.len() + self.text.len()
    }
}

fn decode(version: u8, body: &[u8]) -> anyhow::Result<Record> {
    ensure!(
        version == VERSION,
        "it has format version {version}, and this program reads only version {VERSION}"
    );
    Ok(borsh::from_slice(body)?)
}

/// Makes sure that only the owner can enter `folder`, since the lines may come from private files.
fn prepare_private_folder(folder: &Path) -> anyhow::Result<()> {
    if !folder.exists() {
        DirBuilder::new().mode(0o700).create(folder)?;
        // A new folder survives a power failure only once its parent is synced.
        File::open(folder.join(".."))?.sync_all()?;
    }
    let access_of_others = fs::metadata(folder)?.permissions().mode() & 0o077;
    ensure!(access_of_others == 0, "other users have access to it; run `chmod 700` on it");
    Ok(())
}
