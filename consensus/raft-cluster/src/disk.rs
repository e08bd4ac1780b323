//! A [`Disk`] that keeps a node's state in one write-ahead log of the crate `wal`.
//!
//! The term and vote, the entries and the snapshots are all records in that log, so one fsync
//! covers a whole save, and the log's checksums detect a torn write. Nothing is overwritten. A
//! follower that truncates its Raft log appends a record with the replacement, and recovery replays
//! the records in order. A snapshot is followed by all later entries, so everything before it can
//! be deleted.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;

use borsh::{BorshSerialize, from_slice, to_vec};
use wal::{Options, Record, Wal};

use crate::log::Entry;
use crate::snapshot::{Piece, Snapshot};
use crate::stored::{Save, Stored, Tail};
use crate::traits::Disk;
use crate::types::{Index, Position};

/// The kind of record that holds the term and vote. The latest one is copied into each new segment
/// of the log, so it is never deleted.
const VOTE: u8 = 1;
/// The kind of record that holds a [`Tail`]. A long tail is split into several.
const TAIL: u8 = 2;
/// The kind of record that holds a [`Piece`] of a snapshot.
const PIECE: u8 = 3;

/// Entries and snapshots are split into records that hold at most this many bytes of them, plus a
/// small header. An entry is never split, so a larger one gets a record of its own.
const SPLIT_BYTES: usize = 4 << 20;
/// The write-ahead log rejects any larger record, which limits the size of a single entry.
const MAX_RECORD_BYTES: usize = 256 << 20;
/// How much of a snapshot one call of [`Disk::prepare`] writes. It is small, because saves wait for
/// that call.
const PREPARE_BYTES: usize = 256 << 10;

/// A [`Disk`] that stores a node's term, vote, log and snapshot in a folder of the file system.
pub struct Folder {
    log: Wal,
    /// How many records have ever been written, which is also the latest one's sequence number.
    records_written: u64,
    /// The snapshot that is being written piece by piece.
    partial: Option<PartialSnapshot>,
}

/// How much of a snapshot has been written.
#[derive(Clone, Copy)]
struct PartialSnapshot {
    /// The last entry that the snapshot covers, which identifies it.
    last: Position,
    bytes_written: usize,
    /// The sequence number of its first record.
    first_record: u64,
}

/// Why a folder could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The write-ahead log could not be opened.
    #[error(transparent)]
    Log(#[from] wal::OpenError),
    /// The write-ahead log has valid checksums, but one of its records cannot be decoded.
    #[error(
        "cannot replay record {sequence}: {what}; the log was not written by a Raft node, or was \
         written by a newer version of this crate"
    )]
    Foreign {
        /// The sequence number of the unreadable record.
        sequence: u64,
        /// Why the record could not be replayed.
        what: io::Error,
    },
}

impl OpenError {
    /// Returns whether votes or entries that the node acknowledged may be lost, because its log is
    /// damaged, is missing, or has been replaced by another log.
    ///
    /// The node must then not continue under its ID, not even from an older copy of the folder.
    /// Remove it from the cluster, and add a node with a new ID and an empty folder.
    pub fn is_loss(&self) -> bool {
        matches!(self, Self::Log(wal::OpenError::Corrupt { .. } | wal::OpenError::OtherLog { .. }))
    }
}

impl Folder {
    /// Opens or creates a folder, and reads its contents.
    ///
    /// If the log ends with a [torn write](wal::TornWrite), that is removed and logged as a warning.
    ///
    /// `disk_id` is a random number that identifies the log. Choose it when the node is new, and
    /// store it elsewhere. A log that was created with another ID is refused.
    ///
    /// # Errors
    ///
    /// If the folder is in use or belongs to another node, durable data is damaged, or there is an
    /// I/O error.
    pub fn open(folder: impl AsRef<Path>, disk_id: u64) -> Result<(Self, Stored), OpenError> {
        Self::open_with(folder, &log_options(disk_id))
    }

    /// Like [`open`](Self::open), but fails if the log is missing. Use it for every start but the
    /// first, because a node with a new log could vote twice and would forget what it has
    /// acknowledged.
    ///
    /// # Errors
    ///
    /// The same as for [`open`](Self::open), and if the log is missing.
    pub fn reopen(folder: impl AsRef<Path>, disk_id: u64) -> Result<(Self, Stored), OpenError> {
        Self::open_with(folder, &Options { must_exist: true, ..log_options(disk_id) })
    }

    /// Like [`open`](Self::open), with other options for the log.
    ///
    /// # Errors
    ///
    /// The same as for [`open`](Self::open).
    pub fn open_with(
        folder: impl AsRef<Path>,
        options: &Options,
    ) -> Result<(Self, Stored), OpenError> {
        let mut replay = Replay::default();
        // The callback cannot fail, so it keeps the first error and skips the remaining records.
        let mut first_error = None;
        let (log, recovery) = Wal::open(&folder, options, |record| {
            if first_error.is_some() {
                return;
            }
            if let Err(what) = replay.apply(record.kind, record.body) {
                first_error = Some(OpenError::Foreign { sequence: record.sequence, what });
            }
        })?;
        if let Some(error) = first_error {
            return Err(error);
        }
        if let Some(torn_write) = &recovery.torn_write {
            tracing::warn!(folder = %folder.as_ref().display(), "{torn_write}");
        }
        Ok((Self { log, records_written: recovery.last, partial: None }, replay.stored))
    }

    /// Returns how many records have ever been written to this log. All of them are durable.
    pub(crate) fn records_written(&self) -> u64 {
        self.records_written
    }

    /// Returns how much of this snapshot has already been written.
    fn progress_of(&self, snapshot: &Snapshot) -> PartialSnapshot {
        let new = PartialSnapshot {
            last: snapshot.last,
            bytes_written: 0,
            first_record: self.records_written + 1,
        };
        self.partial.filter(|partial| partial.last == snapshot.last).unwrap_or(new)
    }

    /// Writes a snapshot from `offset` on, except for the last piece. That piece is returned,
    /// because it must be written atomically with the entries that follow it. Even an empty
    /// snapshot has a last piece.
    fn write_all_but_last_piece(
        &mut self,
        snapshot: &Snapshot,
        mut offset: usize,
    ) -> io::Result<Encoded> {
        while offset + SPLIT_BYTES < snapshot.bytes.len() {
            let piece = snapshot.piece(offset, SPLIT_BYTES);
            self.force(&[Encoded::new(PIECE, &piece)?])?;
            offset += SPLIT_BYTES;
        }
        Encoded::new(PIECE, &snapshot.piece(offset, SPLIT_BYTES))
    }

    /// Appends records, and blocks until they are durable.
    fn force(&mut self, records: &[Encoded]) -> io::Result<()> {
        let records: Vec<_> = records.iter().map(Encoded::as_record).collect();
        self.records_written = self.log.force(&records).map_err(io::Error::other)?;
        Ok(())
    }
}

impl Disk for Folder {
    fn write(&mut self, save: &Save) -> io::Result<()> {
        let mut records = Vec::new();
        let mut keep_from = None;
        if let Some(snapshot) = &save.snapshot {
            let partial = self.progress_of(snapshot);
            self.partial = None;
            keep_from = Some(partial.first_record);
            let last_piece = self.write_all_but_last_piece(snapshot, partial.bytes_written)?;
            records.push(last_piece);
        }
        if let Some(state) = &save.hard_state {
            records.push(Encoded::new(VOTE, state)?);
        }
        if let Some(tail) = &save.tail {
            records.extend(encode_tail(tail)?);
        }
        self.force(&records)?;
        if let Some(sequence) = keep_from {
            // The snapshot is durable, so the records before it can be deleted.
            self.log.release(sequence).map_err(io::Error::other)?;
        }
        Ok(())
    }

    fn prepare(&mut self, snapshot: &Snapshot) -> io::Result<bool> {
        let partial = self.progress_of(snapshot);
        let next = partial.bytes_written + PREPARE_BYTES;
        // The last piece is left to `write`, which stores it together with the later entries.
        let is_ready = next >= snapshot.bytes.len();
        if !is_ready {
            let piece = snapshot.piece(partial.bytes_written, PREPARE_BYTES);
            self.force(&[Encoded::new(PIECE, &piece)?])?;
            self.partial = Some(PartialSnapshot { bytes_written: next, ..partial });
        }
        Ok(is_ready)
    }
}

/// A record that is ready to be written.
struct Encoded {
    kind: u8,
    body: Vec<u8>,
}

impl Encoded {
    fn new(kind: u8, value: &impl BorshSerialize) -> io::Result<Self> {
        Ok(Self { kind, body: to_vec(value)? })
    }

    fn as_record(&self) -> Record<'_> {
        match self.kind {
            VOTE => Record::carried(VOTE, &self.body),
            kind => Record::new(kind, &self.body),
        }
    }
}

/// Splits a tail into records of limited size, each of which is itself a [`Tail`].
///
/// There is always at least one record, because a tail without entries still truncates the log.
fn encode_tail(tail: &Tail) -> io::Result<Vec<Encoded>> {
    let mut records = Vec::new();
    let mut from = tail.from;
    let mut rest = &tail.entries[..];
    while records.is_empty() || !rest.is_empty() {
        let (part, later) = rest.split_at(entries_per_record(rest));
        records.push(Encoded::new(TAIL, &Tail { from, entries: part.to_vec() })?);
        from += part.len() as Index;
        rest = later;
    }
    Ok(records)
}

/// Returns how many of these entries go into the next record. The first one always does.
fn entries_per_record(entries: &[Entry]) -> usize {
    let mut size = 0;
    for (count, entry) in entries.iter().enumerate() {
        size += entry.size();
        if size > SPLIT_BYTES {
            return count.max(1);
        }
    }
    entries.len()
}

/// The result of replaying the records so far.
#[derive(Default)]
struct Replay {
    stored: Stored,
    /// The pieces of an incomplete snapshot.
    pieces: Vec<u8>,
}

impl Replay {
    /// Applies the next record of the log.
    ///
    /// Once old segments have been deleted, the first tails and pieces lack what came before them.
    /// That does no harm, because a complete snapshot follows and replaces them.
    fn apply(&mut self, kind: u8, body: &[u8]) -> io::Result<()> {
        let mut save = Save::default();
        match kind {
            VOTE => save.hard_state = Some(from_slice(body)?),
            TAIL => save.tail = Some(from_slice(body)?),
            PIECE => save.snapshot = from_slice::<Piece>(body)?.join(&mut self.pieces),
            _ => return Err(io::Error::other("a record of an unknown kind")),
        }
        self.stored.apply(save);
        Ok(())
    }
}

/// Creates or replaces the file `name` durably. A crash leaves either the old contents or the new.
pub(crate) fn replace_file(folder: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let temporary = folder.join(format!("{name}.new"));
    let mut file = File::create(&temporary)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&temporary, folder.join(name))?;
    File::open(folder)?.sync_all()
}

/// Returns the default settings of the write-ahead log.
fn log_options(disk_id: u64) -> Options {
    Options { max_record: MAX_RECORD_BYTES, ..Options::new(disk_id) }
}

impl fmt::Debug for Folder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Folder")
            .field("records_written", &self.records_written)
            .finish_non_exhaustive()
    }
}
