//! Reads one file as it grows, like `tail -f`.
//!
//! A tail buffers nothing. If the last line is incomplete, the position stays at its start and it
//! is read again next time, so a position never passes a line that was not handed on.

use std::fs::{File, Metadata};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::MetadataExt as _;
use std::time::{Duration, Instant};

use borsh::{BorshDeserialize, BorshSerialize};

/// The most that is read from a file in one turn. A longer line is cut into pieces.
const TURN_BYTES: usize = 64 << 10;
/// This many bytes before a position are covered by its checksum.
const CHECKED_BYTES: usize = 256;
/// A file that has not grown for this long is taken to be complete.
const QUIET_PERIOD: Duration = Duration::from_secs(10);

/// Identifies a file, whatever it is called and however many links lead to it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, BorshSerialize, BorshDeserialize)]
pub(crate) struct FileId {
    device: u64,
    inode: u64,
}

/// How far a file has been read. The default is its start.
#[derive(Clone, Copy, Default, BorshSerialize, BorshDeserialize)]
pub(crate) struct Position {
    offset: u64,
    /// The checksum of the bytes just before the offset. It no longer matches if the file was
    /// truncated, or if it was deleted and a new file got its inode.
    checksum: u32,
}

/// An open file that is being followed.
pub(crate) struct Tail {
    file: File,
    /// The name under which its lines are stored.
    pub(crate) source: String,
    /// The offset at which the last read ended, and when that last changed.
    end: u64,
    changed: Instant,
    /// Whether the last turn found that everything is read and that the file has stopped growing.
    pub(crate) is_finished: bool,
}

impl FileId {
    pub(crate) fn of(metadata: &Metadata) -> Self {
        Self { device: metadata.dev(), inode: metadata.ino() }
    }
}

impl Tail {
    pub(crate) fn new(file: File, source: String) -> Self {
        Self { file, source, end: 0, changed: Instant::now(), is_finished: false }
    }

    /// Returns the next complete lines, if there are any, and moves `position` past them.
    pub(crate) fn read(&mut self, position: &mut Position) -> io::Result<Option<String>> {
        if position.offset == 0 && self.read_at(0, CHECKED_BYTES)?.contains(&0) {
            return Err(io::Error::other("it is not a text file"));
        }

        // The known bytes and the new ones are read together. If they were checked first and read
        // later, the file could be replaced in between.
        let known = position.offset.min(CHECKED_BYTES as u64) as usize;
        let bytes = self.read_at(position.offset - known as u64, known + TURN_BYTES)?;
        if bytes.get(..known).map(crc32fast::hash) != Some(position.checksum) {
            tracing::warn!("{} was truncated or replaced; reading from its start", self.source);
            *position = Position::default();
            return self.read(position);
        }
        let new = &bytes[known..];

        let end = position.offset + new.len() as u64;
        if end != self.end {
            self.end = end;
            self.changed = Instant::now();
        }
        let is_quiet = self.changed.elapsed() > QUIET_PERIOD;
        self.is_finished = is_quiet && new.is_empty();

        let length = match new.iter().rposition(|byte| *byte == b'\n') {
            Some(last_newline) => last_newline + 1,
            // The line is too long for one turn, or its writer has abandoned it.
            None if new.len() == TURN_BYTES || is_quiet => new.len(),
            None => 0,
        };
        if length == 0 {
            return Ok(None);
        }
        let consumed = &bytes[..known + length];
        position.offset += length as u64;
        position.checksum =
            crc32fast::hash(&consumed[consumed.len().saturating_sub(CHECKED_BYTES)..]);
        Ok(Some(String::from_utf8_lossy(&new[..length]).into_owned()))
    }

    /// Reads `limit` bytes from `offset` on, or fewer at the end of the file.
    fn read_at(&self, offset: u64, limit: usize) -> io::Result<Vec<u8>> {
        let mut file = &self.file;
        let mut bytes = Vec::with_capacity(limit);
        file.seek(SeekFrom::Start(offset))?;
        file.take(limit as u64).read_to_end(&mut bytes)?;
        Ok(bytes)
    }
}
