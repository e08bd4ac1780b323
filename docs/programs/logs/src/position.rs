//! Remembers how far each file was read, and recognizes files by their contents.
//!
//! Log rotation renames files, copies and truncates them, and compresses them. Names and inode
//! numbers do not survive all that, but the bytes do. So a position belongs to a sequence of bytes
//! and not to a file: any file of the same log that starts with those bytes continues there.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::time::{Duration, Instant};

use borsh::{BorshDeserialize, BorshSerialize};

/// A file is recognized by this many bytes at its start.
const HEAD_LENGTH: u64 = 1024;
/// A file must also match the checksum of this many bytes just before the position.
const MARK_LENGTH: u64 = 256;
/// How long a position is kept after its last file disappeared. A compressed copy may still come.
const RETENTION: Duration = Duration::from_mins(5);

/// How far a file was read, with enough of its contents to recognize it under another name.
#[derive(Clone, Debug, BorshSerialize, BorshDeserialize)]
pub(crate) struct Position {
    pub(crate) id: u64,
    /// The file that was read last.
    pub(crate) origin: Origin,
    /// The number of bytes that were read.
    pub(crate) offset: u64,
    /// The start of what was read, up to [`HEAD_LENGTH`] bytes.
    pub(crate) head: Vec<u8>,
    /// The checksum of the end of what was read, up to [`MARK_LENGTH`] bytes.
    mark: u32,
}

/// The log and the inode that a position was read from.
///
/// Two different logs may have equal contents, so a file must also match one of these fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) struct Origin {
    /// A hash of the path without its rotation suffix.
    pub(crate) log: u32,
    pub(crate) inode: u64,
}

/// A file as it was a moment ago. It may be truncated at any time, which makes reads fail.
pub(crate) struct Snapshot<'a> {
    file: &'a File,
    /// The number of leading zero bytes, which offsets do not count. They appear when a file is
    /// truncated and its writer carries on at the old offset.
    pub(crate) padding: u64,
    pub(crate) length: u64,
    head: Vec<u8>,
}

/// All known positions.
pub(crate) struct Positions {
    by_id: BTreeMap<u64, Position>,
    /// When a file with each position was last seen.
    seen: BTreeMap<u64, Instant>,
    next_id: u64,
}

impl<'a> Snapshot<'a> {
    /// Skips the leading zeros of a file of `size` bytes, and reads the bytes that identify it.
    ///
    /// `padding` is that of the previous snapshot. If it is still valid, the zeros are not read
    /// again.
    pub(crate) fn new(file: &'a File, size: u64, mut padding: u64) -> io::Result<Self> {
        if !is_end_of_padding(file, size, padding) {
            padding = 0;
        }
        loop {
            let mut head = vec![0; (size - padding).min(HEAD_LENGTH) as usize];
            file.read_exact_at(&mut head, padding)?;
            let zeros = head.iter().take_while(|byte| **byte == 0).count();
            if zeros == 0 {
                return Ok(Self { file, padding, length: size - padding, head });
            }
            padding += zeros as u64;
        }
    }

    /// Guesses from the first bytes whether the file is binary.
    ///
    /// A crash can leave a run of zeros (a hole) in a text file, but binary files have many.
    pub(crate) fn is_binary(&self) -> bool {
        let holes = self.head.windows(2).filter(|pair| matches!(pair, [1..=255, 0])).count();
        let is_invalid = str::from_utf8(&self.head).is_err_and(|error| error.error_len().is_some());
        holes > 2 || (holes > 0 && is_invalid)
    }

    /// Reads up to `limit` bytes from `position` on, together with the bytes just before it.
    ///
    /// The earlier bytes show whether the file was replaced since it was recognized. In that case
    /// this fails with `UnexpectedEof`, just as if the file had been truncated.
    pub(crate) fn read(&self, position: &Position, limit: usize) -> io::Result<Excerpt> {
        let before = position.offset.min(MARK_LENGTH);
        let after = (self.length - position.offset).min(limit as u64);
        let bytes = self.read_exact(position.offset - before, before + after)?;
        let is_same = if position.offset == 0 {
            bytes.starts_with(&self.head)
        } else {
            crc32fast::hash(&bytes[..before as usize]) == position.mark
        };
        if !is_same {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let is_end = position.offset + after == self.length;
        Ok(Excerpt { bytes, before: before as usize, is_end })
    }

    /// Moves `position` past the first `count` new bytes of an excerpt.
    pub(crate) fn advance(&self, position: &mut Position, excerpt: &Excerpt, count: usize) {
        let end = excerpt.before + count;
        position.offset += count as u64;
        position.head = self.head[..position.offset.min(HEAD_LENGTH) as usize].to_vec();
        position.mark =
            crc32fast::hash(&excerpt.bytes[end.saturating_sub(MARK_LENGTH as usize)..end]);
    }

    /// Moves `position` to `offset` without reading what is in between.
    pub(crate) fn skip_to(&self, position: &mut Position, offset: u64) -> io::Result<()> {
        position.mark = self.mark_at(offset)?;
        position.head = self.head[..offset.min(HEAD_LENGTH) as usize].to_vec();
        position.offset = offset;
        Ok(())
    }

    pub(crate) fn read_exact(&self, offset: u64, count: u64) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; count as usize];
        self.file.read_exact_at(&mut bytes, self.padding + offset)?;
        Ok(bytes)
    }

    fn mark_at(&self, offset: u64) -> io::Result<u32> {
        let count = offset.min(MARK_LENGTH);
        Ok(crc32fast::hash(&self.read_exact(offset - count, count)?))
    }

    /// Whether the file holds the bytes that were read up to `position`.
    ///
    /// A rotated file may also be a copy of only some of them. A file that is still being written
    /// never shrinks, so if it is shorter it has started again.
    fn matches(&self, position: &Position, is_rotated: bool) -> io::Result<bool> {
        let common = self.head.len().min(position.head.len());
        if self.head[..common] != position.head[..common] {
            return Ok(false);
        }
        if self.length < position.offset {
            return Ok(is_rotated);
        }
        Ok(self.mark_at(position.offset)? == position.mark)
    }
}

/// Bytes read from a file.
pub(crate) struct Excerpt {
    bytes: Vec<u8>,
    /// How many of the bytes had been read before.
    before: usize,
    /// Whether the bytes reach the end of the file.
    pub(crate) is_end: bool,
}

impl Excerpt {
    pub(crate) fn new_bytes(&self) -> &[u8] {
        &self.bytes[self.before..]
    }
}

impl Positions {
    pub(crate) fn new(by_id: BTreeMap<u64, Position>) -> Self {
        let seen = by_id.keys().map(|id| (*id, Instant::now())).collect();
        let next_id = by_id.keys().last().map_or(0, |id| id + 1);
        Self { by_id, seen, next_id }
    }

    /// Finds the position of a file, or makes a new one at offset 0.
    ///
    /// If several match, `previous` wins, and otherwise the one that is furthest along.
    pub(crate) fn recognize(
        &mut self,
        snapshot: &Snapshot<'_>,
        origin: Origin,
        is_rotated: bool,
        previous: Option<u64>,
    ) -> io::Result<Position> {
        let mut matching = Vec::new();
        for position in self.by_id.values() {
            let is_related =
                position.origin.log == origin.log || position.origin.inode == origin.inode;
            if is_related && snapshot.matches(position, is_rotated)? {
                matching.push(position);
            }
        }
        let rank = |position: &&Position| (Some(position.id) == previous, position.offset);
        if let Some(position) = matching.into_iter().max_by_key(rank) {
            return Ok(position.clone());
        }
        let id = self.next_id;
        self.next_id += 1;
        Ok(Position { id, origin, offset: 0, head: Vec::new(), mark: 0 })
    }

    pub(crate) fn insert(&mut self, position: Position) {
        self.seen.insert(position.id, Instant::now());
        self.by_id.insert(position.id, position);
    }

    /// Forgets the positions that have not been in use for a while, and returns their ids.
    pub(crate) fn forget_unused(&mut self, in_use: impl Iterator<Item = u64>) -> Vec<u64> {
        for id in in_use {
            self.seen.entry(id).and_modify(|seen| *seen = Instant::now());
        }
        let expired = self.seen.extract_if(.., |_, seen| seen.elapsed() > RETENTION);
        let ids: Vec<u64> = expired.map(|(id, _)| id).collect();
        for id in &ids {
            self.by_id.remove(id);
        }
        ids
    }
}

/// Whether the byte before `offset` is zero, and the byte at `offset` is not.
fn is_end_of_padding(file: &File, size: u64, offset: u64) -> bool {
    if !(1..size).contains(&offset) {
        return false;
    }
    let mut boundary = [0; 2];
    let result = file.read_exact_at(&mut boundary, offset - 1);
    result.is_ok() && matches!(boundary, [0, 1..=255])
}
