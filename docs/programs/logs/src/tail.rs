//! Reads one file as it grows.
//!
//! Files are read in turns, and each call of [`Tail::read`] is one turn of limited size.
//!
//! A tail buffers nothing. If the last entry may still continue, the position stays at its start
//! and it is read again next time, so the stored position never passes a line that is not stored.

use std::borrow::Cow;
use std::fs::{File, Metadata};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use chrono::DateTime;

use crate::entry::{Entry, MAX_LENGTH};
use crate::position::{Origin, Position, Positions, Snapshot};
use crate::store::{Chunk, Update};

/// The most that is read from a file in one turn. It is enough for the longest entry.
const TURN_BYTES: usize = 2 * MAX_LENGTH;
const TURN_ENTRIES: usize = 2000;
/// How much is read of a file that existed before the program's very first start.
const HISTORY_BYTES: u64 = 64 << 10;
/// How long to wait for the next line of a stack trace.
pub(crate) const ENTRY_TIMEOUT: Duration = Duration::from_millis(200);
/// How long to wait for the rest of a line.
pub(crate) const LINE_TIMEOUT: Duration = Duration::from_secs(10);

/// An open file that is being followed, as with `tail -f`.
pub(crate) struct Tail {
    file: File,
    pub(crate) name: Name,
    /// Whether the next read skips everything but the end of the file.
    pub(crate) skips_history: bool,
    /// The id of the position that matched last time.
    pub(crate) position: Option<u64>,
    /// The number of leading zero bytes that the last [`Snapshot`] found.
    padding: u64,
    version: Option<Version>,
    /// When the file was last seen to change.
    pub(crate) changed: Instant,
    /// Whether there is nothing to do until the file changes.
    pub(crate) is_done: bool,
}

/// What a file's path says about it.
#[derive(Clone)]
pub(crate) struct Name {
    pub(crate) path: PathBuf,
    pub(crate) source: Arc<str>,
    pub(crate) origin: Origin,
    pub(crate) is_rotated: bool,
}

/// A file's modification time and size, which show whether it has been written to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Version {
    pub(crate) modified: Option<SystemTime>,
    pub(crate) size: u64,
}

/// What one turn of reading a file has found.
pub(crate) enum Turn {
    Idle,
    Binary,
    Read { chunk: Chunk, has_more: bool },
}

impl Version {
    pub(crate) fn of(metadata: &Metadata) -> Self {
        Self { modified: metadata.modified().ok(), size: metadata.len() }
    }
}

impl Tail {
    pub(crate) fn new(file: File, name: Name) -> Self {
        Self {
            file,
            name,
            skips_history: false,
            position: None,
            padding: 0,
            version: None,
            changed: Instant::now(),
            is_done: false,
        }
    }

    /// Reads what is new. Fails with `UnexpectedEof` if the file is truncated meanwhile.
    pub(crate) fn read(&mut self, positions: &mut Positions) -> io::Result<Turn> {
        let version = self.note_changes()?;
        if self.is_done {
            return Ok(Turn::Idle);
        }
        let skips_history = std::mem::take(&mut self.skips_history);
        let snapshot = Snapshot::new(&self.file, version.size, self.padding)?;
        self.padding = snapshot.padding;
        if snapshot.length == 0 || snapshot.is_binary() {
            self.is_done = true;
            return Ok(if snapshot.length == 0 { Turn::Idle } else { Turn::Binary });
        }

        let Name { origin, is_rotated, .. } = self.name;
        let known = positions.recognize(&snapshot, origin, is_rotated, self.position)?;
        self.position = Some(known.id);
        if known.offset > snapshot.length {
            self.is_done = true; // a copy of lines that were read in the original
            return Ok(Turn::Idle);
        }
        let mut position = known.clone();
        position.origin = origin;
        if skips_history && position.offset == 0 {
            skip_history(&snapshot, &mut position)?;
        }

        let excerpt = snapshot.read(&position, TURN_BYTES)?;
        let silence = excerpt.is_end.then(|| self.changed.elapsed());
        let (entries, count) = split_entries(excerpt.new_bytes(), &self.name.source, silence);
        snapshot.advance(&mut position, &excerpt, count);
        self.is_done = position.offset == snapshot.length;

        // There is nothing to store unless the position has moved, or the file was renamed to
        // another log.
        if position.offset == known.offset && position.origin.log == known.origin.log {
            return Ok(Turn::Idle);
        }
        positions.insert(position.clone());
        let has_more = !excerpt.is_end || entries.len() == TURN_ENTRIES;
        Ok(Turn::Read { chunk: Chunk { entries, update: Some(Update::File(position)) }, has_more })
    }

    /// Returns the file's current version, and resumes reading if that is a new one.
    fn note_changes(&mut self) -> io::Result<Version> {
        let version = Version::of(&self.file.metadata()?);
        if self.version != Some(version) {
            self.version = Some(version);
            self.changed = Instant::now();
            self.is_done = false;
        }
        Ok(version)
    }
}

/// Moves `position` to the first whole line in the last [`HISTORY_BYTES`] bytes of a long file.
fn skip_history(snapshot: &Snapshot<'_>, position: &mut Position) -> io::Result<()> {
    let Some(start) = snapshot.length.checked_sub(HISTORY_BYTES) else { return Ok(()) };
    let history = snapshot.read_exact(start, HISTORY_BYTES)?;
    let partial_line = history.iter().position(|byte| *byte == b'\n').map_or(0, |end| end + 1);
    snapshot.skip_to(position, start + partial_line as u64)
}

/// Returns the complete entries in `bytes`, and the number of bytes that they take.
///
/// If the bytes reach the end of the file, `silence` is how long the file has been unchanged.
fn split_entries(
    bytes: &[u8],
    source: &Arc<str>,
    silence: Option<Duration>,
) -> (Vec<Entry>, usize) {
    let is_silent_for = |timeout| silence.is_some_and(|silence| silence > timeout);
    let mut entries: Vec<Entry> = Vec::new();
    // The last entry takes the bytes `last_start..end`.
    let mut last_start = 0;
    let mut end = 0;
    let mut previous_is_partial = false;
    for raw in complete_lines(bytes, is_silent_for(LINE_TIMEOUT)) {
        let text = decode(raw);
        let line = ContainerLine::parse(text.trim_end_matches(['\r', '\n']));
        match entries.last_mut() {
            // The container runtime has cut one line into pieces.
            Some(last) if previous_is_partial && last.text.len() + line.text.len() < MAX_LENGTH => {
                *last = Entry::new(source, &(last.text.clone() + line.text), Some(last.time));
            }
            Some(last) if last.is_continued_by(line.text) => last.push_line(line.text),
            _ => {
                if entries.len() == TURN_ENTRIES {
                    return (entries, end);
                }
                last_start = end;
                entries.push(Entry::new(source, line.text, line.time));
            }
        }
        previous_is_partial = line.is_partial;
        end += raw.len();
    }
    // An entry that fills a whole turn is cut there, or the file would never advance.
    let fills_turn = silence.is_none() && last_start == 0;
    if fills_turn || is_silent_for(ENTRY_TIMEOUT) {
        return (entries, end);
    }
    // The last entry may still continue, so it is left for the next turn.
    entries.pop();
    (entries, last_start)
}

/// Splits after each newline, and cuts lines that are too long for an entry.
///
/// A last line without a newline is left out, unless its writer seems to have abandoned it.
fn complete_lines(bytes: &[u8], is_abandoned: bool) -> impl Iterator<Item = &[u8]> {
    let lines = bytes.split_inclusive(|byte| *byte == b'\n');
    let pieces = lines.flat_map(|line| line.chunks(MAX_LENGTH));
    pieces.take_while(move |piece| {
        piece.ends_with(b"\n") || piece.len() == MAX_LENGTH || is_abandoned
    })
}

/// Replaces invalid UTF-8, and removes the zero bytes that a crash can leave in a file.
fn decode(line: &[u8]) -> Cow<'_, str> {
    let text = String::from_utf8_lossy(line);
    if line.contains(&0) { text.replace('\0', "").into() } else { text }
}

/// A line without the prefix that a container runtime adds.
///
/// Kubernetes writes `2026-12-21T17:57:46.123Z stdout F ` before each line. `P` (partial) instead
/// of `F` marks a line that is continued by the next.
struct ContainerLine<'a> {
    time: Option<i64>,
    is_partial: bool,
    text: &'a str,
}

impl<'a> ContainerLine<'a> {
    /// Splits off the prefix. A line without one is returned unchanged.
    fn parse(line: &'a str) -> Self {
        let parse = || {
            let (time, rest) = line.split_once(' ')?;
            let rest = rest.strip_prefix("stdout ").or_else(|| rest.strip_prefix("stderr "))?;
            let (tag, text) = rest.split_once(' ')?;
            let time = DateTime::parse_from_rfc3339(time).ok()?.timestamp_millis();
            Some(Self { time: Some(time), is_partial: tag == "P", text })
        };
        parse().unwrap_or(Self { time: None, is_partial: false, text: line })
    }
}
