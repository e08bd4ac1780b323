//! A [`Disk`] that keeps a node's state in one write-ahead log of the crate `wal`.
//!
//! The term and vote, the entries and the snapshots are all records in that log, so one fsync
//! covers a whole save, and the log's checksums detect a torn write. Nothing is overwritten. A
//! follower that truncates its Raft log appends a record with the replacement, and recovery replays
//! the records in order. A snapshot is followed by all later entries, so everything before it can
//! be deleted.

use std::fmt;
use std::io;
use std::path::Path;

use borsh::{BorshSerialize, from_slice, to_vec};
use wal::{Options, Record, Wal};

use crate::log::Entry;
use crate::snapshot::{Piece, Snapshot};
use crate::stored::{Save, Stored, Tail};
use crate::traits::Disk;
use crate::types::{Index, Position};

/// The term and vote. The last such record is copied into each new segment, so it is never deleted.
const VOTE: u8 = 1;
/// A [`Tail`], or a part of one.
const TAIL: u8 = 2;
/// A [`Piece`] of a snapshot.
const PIECE: u8 = 3;

/// The limit on a record's size, unless a single entry is larger.
const MAX_RECORD_BYTES: usize = 4 << 20;
/// The limit on a record that consists of one large entry.
const MAX_ENTRY_BYTES: usize = 256 << 20;
/// How much of a snapshot is written at a time, while other saves wait.
const PIECE_BYTES: usize = 256 << 10;

/// A folder in which a node keeps its term, vote, log and snapshot.
pub struct Folder {
    log: Wal,
    /// The sequence number of the last record.
    end: u64,
    /// The snapshot that is being written piece by piece.
    partial: Option<PartialSnapshot>,
}

#[derive(Clone, Copy)]
struct PartialSnapshot {
    last: Position,
    bytes_written: usize,
    /// The sequence number of its first record.
    first_record: u64,
}

/// Why a folder could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error(transparent)]
    Log(#[from] wal::OpenError),
    /// The log is intact, but this version of the crate did not write it.
    #[error("record {sequence}: {what}; the folder is not that of a node, or of a later version")]
    Foreign { sequence: u64, what: io::Error },
}

impl OpenError {
    /// Returns whether the log is this node's, but is damaged or partly missing.
    pub fn is_damage(&self) -> bool {
        matches!(self, Self::Log(wal::OpenError::Corrupt { .. }))
    }

    /// Returns whether votes or entries that the node acknowledged are lost. The node must then not
    /// continue under its ID, not even from an older copy of the folder. Remove it from the
    /// cluster, and add a node with a new ID and an empty folder.
    pub fn is_loss(&self) -> bool {
        use wal::OpenError::{Corrupt, OtherLog};
        matches!(self, Self::Log(Corrupt { .. } | OtherLog { .. }))
    }
}

impl Folder {
    /// Opens or creates a folder, and reads its contents. `disk` is a random number that identifies
    /// the log; choose it when the node is new, and store it elsewhere. A log with another number
    /// is refused. Pass the same number to the [network](super::net::Options::disk).
    ///
    /// # Errors
    ///
    /// If the folder is in use or belongs to another node, durable data is damaged, or there is an
    /// I/O error.
    pub fn open(folder: impl AsRef<Path>, disk: u64) -> Result<(Self, Stored), OpenError> {
        Self::open_with(folder, &options(disk))
    }

    /// Like [`open`](Self::open), but fails if the log is missing. Use it for every start but the
    /// first, because a node with a new log could vote twice and would forget what it has
    /// acknowledged.
    ///
    /// # Errors
    ///
    /// The same as for [`open`](Self::open), and if the log is missing.
    pub fn reopen(folder: impl AsRef<Path>, disk: u64) -> Result<(Self, Stored), OpenError> {
        Self::open_with(folder, &Options { must_exist: true, ..options(disk) })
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
        let mut first_error = None;
        let (log, recovery) = Wal::open(folder, options, |record| {
            if first_error.is_some() {
                return;
            }
            if let Err(what) = replay.read(record.kind, record.body) {
                first_error = Some(OpenError::Foreign { sequence: record.sequence, what });
            }
        })?;
        if let Some(error) = first_error {
            return Err(error);
        }
        if replay.has_gap {
            let what = io::Error::other("entries before it are missing");
            return Err(OpenError::Foreign { sequence: recovery.last, what });
        }
        Ok((Self { log, end: recovery.last, partial: None }, replay.stored))
    }

    /// Returns how many records have ever been written to this log. All of them are durable.
    pub(crate) fn records_written(&self) -> u64 {
        self.end
    }

    /// Returns how much of this snapshot has already been written.
    fn progress_of(&self, snapshot: &Snapshot) -> PartialSnapshot {
        let new =
            PartialSnapshot { last: snapshot.last, bytes_written: 0, first_record: self.end + 1 };
        self.partial.filter(|partial| partial.last == snapshot.last).unwrap_or(new)
    }

    /// Writes the rest of a snapshot, except for the last piece. That piece is returned, because it
    /// must be written atomically with the entries that follow it.
    fn write_all_but_last_piece(
        &mut self,
        snapshot: &Snapshot,
        bytes_written: usize,
    ) -> io::Result<Option<Encoded>> {
        // Even an empty snapshot has one piece.
        let end = snapshot.bytes.len().max(1);
        let mut unwritten = None;
        for offset in (bytes_written..end).step_by(MAX_RECORD_BYTES) {
            if let Some(previous) = unwritten {
                self.force(&[previous])?;
            }
            unwritten = Some(Encoded::new(PIECE, &snapshot.piece(offset, MAX_RECORD_BYTES))?);
        }
        Ok(unwritten)
    }

    /// Appends records, and blocks until they are durable.
    fn force(&mut self, records: &[Encoded]) -> io::Result<()> {
        let records: Vec<_> = records.iter().map(Encoded::as_record).collect();
        self.end = self.log.force(&records).map_err(io::Error::other)?;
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
            records.extend(last_piece);
        }
        if let Some(state) = &save.hard_state {
            records.push(Encoded::new(VOTE, state)?);
        }
        if let Some(tail) = &save.tail {
            records.extend(encode_tail(tail)?);
        }
        self.force(&records)?;
        if let Some(sequence) = keep_from {
            self.log.release(sequence).map_err(io::Error::other)?;
        }
        Ok(())
    }

    fn prepare(&mut self, snapshot: &Snapshot) -> io::Result<bool> {
        let partial = self.progress_of(snapshot);
        let next = partial.bytes_written + PIECE_BYTES;
        // The last piece is written by the save.
        let is_ready = next >= snapshot.bytes.len();
        if !is_ready {
            let piece = snapshot.piece(partial.bytes_written, PIECE_BYTES);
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

/// Splits a tail into records of limited size, each of which is read back as a [`Tail`].
fn encode_tail(tail: &Tail) -> io::Result<Vec<Encoded>> {
    let mut records = Vec::new();
    let mut from = tail.from;
    let mut rest = &tail.entries[..];
    while !rest.is_empty() {
        let (part, later) = rest.split_at(entries_per_record(rest));
        records.push(Encoded::new(TAIL, &(from, part))?);
        from += part.len() as Index;
        rest = later;
    }
    Ok(records)
}

/// Returns how many of these entries fit into one record.
fn entries_per_record(entries: &[Entry]) -> usize {
    let mut size = 0;
    for (count, entry) in entries.iter().enumerate() {
        size += entry.size();
        if size > MAX_RECORD_BYTES {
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
    /// Earlier entries were deleted, so a snapshot must follow.
    has_gap: bool,
}

impl Replay {
    /// Applies the next record of the log.
    fn read(&mut self, kind: u8, body: &[u8]) -> io::Result<()> {
        let mut save = Save::default();
        match kind {
            VOTE => save.hard_state = Some(from_slice(body)?),
            TAIL => {
                let tail: Tail = from_slice(body)?;
                let end = self.stored.base() + self.stored.entries.len() as Index;
                if tail.from > end + 1 {
                    self.has_gap = true;
                }
                save.tail = Some(tail);
            }
            PIECE => {
                save.snapshot = from_slice::<Piece>(body)?.join(&mut self.pieces);
                if save.snapshot.is_some() {
                    self.has_gap = false;
                }
            }
            _ => return Err(io::Error::other("a record of an unknown kind")),
        }
        self.stored.apply(save);
        Ok(())
    }
}

fn options(disk: u64) -> Options {
    Options { max_record: MAX_ENTRY_BYTES, ..Options::new(disk) }
}

impl fmt::Debug for Folder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Folder").field("last", &self.end).finish_non_exhaustive()
    }
}
