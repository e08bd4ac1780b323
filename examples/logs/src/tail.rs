//! Reads one file as it grows, like `tail -f`.
//!
//! A tail buffers nothing. If the last line is incomplete, the position stays at its start and it
//! is read again next time, so a position never passes a line that was not handed on.

use std::fs::{self, File, Metadata};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use borsh::{BorshDeserialize, BorshSerialize};

/// The most that is read from a file in one turn. A longer line is cut into pieces.
const TURN_BYTES: usize = 64 << 10;
/// This many bytes before a position are covered by its checksum.
const CHECKED_BYTES: usize = 256;
/// A rotated or deleted file that has not grown for this long is taken to be complete.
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
    pub(crate) source: PathBuf,
    /// The offset at which the last read ended, and when that last changed.
    end: u64,
    changed: Instant,
    /// Whether the last turn found that the file has stopped growing.
    is_quiet: bool,
}

impl FileId {
    pub(crate) fn of(metadata: &Metadata) -> Self {
        Self { device: metadata.dev(), inode: metadata.ino() }
    }
}

impl Tail {
    pub(crate) fn new(file: File, source: PathBuf) -> Self {
        Self { file, source, end: 0, changed: Instant::now(), is_quiet: false }
    }

    /// Whether the file is deleted, has stopped growing and ends at `position`.
    pub(crate) fn is_finished(&self, position: Position) -> bool {
        let is_deleted_and_read =
            |file: Metadata| file.nlink() == 0 && file.len() == position.offset;
        self.is_quiet && self.file.metadata().is_ok_and(is_deleted_and_read)
    }

    /// Returns the next complete lines, if there are any, and moves `position` past them.
    pub(crate) fn read(&mut self, position: &mut Position) -> io::Result<Option<String>> {
        // The known bytes and the new ones are read together. If they were checked first and read
        // later, the file could be replaced in between.
        let known = position.offset.min(CHECKED_BYTES as u64) as usize;
        let bytes = self.read_at(position.offset - known as u64, known + TURN_BYTES)?;
        if bytes.get(..known).map(crc32fast::hash) != Some(position.checksum) {
            self.warn("was truncated or replaced; reading from its start");
            *position = Position::default();
            return self.read(position);
        }
        let new = &bytes[known..];

        let end = position.offset + new.len() as u64;
        if end != self.end {
            self.end = end;
            self.changed = Instant::now();
        }
        let was_quiet = self.is_quiet;
        self.is_quiet = self.changed.elapsed() > QUIET_PERIOD;

        let is_at_start = bytes[..known].iter().all(|byte| *byte == 0);
        let hole = if is_at_start { hole_before_text(new)? } else { 0 };
        if hole > 0 && position.offset == 0 {
            self.warn("starts with zero bytes, which are skipped");
        }
        let length = match new.iter().rposition(|byte| *byte == b'\n') {
            _ if hole > 0 => hole,
            Some(last_newline) => last_newline + 1,
            // The line is too long for one turn. An incomplete character is left for the next.
            None if new.len() == TURN_BYTES => {
                new.len() - new.utf8_chunks().last().map_or(0, |last| last.invalid().len())
            }
            None if new.is_empty() => return Ok(None),
            None if self.is_quiet && self.is_rotated_or_deleted()? => new.len(),
            None => {
                if self.is_quiet && !was_quiet {
                    self.warn("ends with an incomplete line, which is not stored yet");
                }
                return Ok(None);
            }
        };
        let consumed = &bytes[..known + length];
        position.offset += length as u64;
        position.checksum =
            crc32fast::hash(&consumed[consumed.len().saturating_sub(CHECKED_BYTES)..]);
        Ok(Some(String::from_utf8_lossy(&new[hole..length]).into_owned()))
    }

    /// Whether the name of the source no longer leads to this file.
    fn is_rotated_or_deleted(&self) -> io::Result<bool> {
        let id = FileId::of(&self.file.metadata()?);
        Ok(!fs::metadata(&self.source).is_ok_and(|named| FileId::of(&named) == id))
    }

    fn warn(&self, problem: &str) {
        tracing::warn!("{} {problem}", self.source.display());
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

/// Returns the number of zeros at the start of a file. Fails if what follows is not text.
///
/// A writer without `O_APPEND` keeps its offset when its file is truncated, which leaves a hole.
fn hole_before_text(bytes: &[u8]) -> io::Result<usize> {
    let hole = bytes.iter().take_while(|byte| **byte == 0).count();
    if bytes[hole..].iter().take(CHECKED_BYTES).any(|byte| *byte == 0) {
        return Err(io::Error::other("it is not a text file"));
    }
    Ok(hole)
}
