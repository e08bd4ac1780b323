//! Reads rotated log files that were compressed with gzip.
//!
//! A file may be compressed before all of it was read. So each new archive is unpacked into a
//! temporary file and read like any rotated file, which skips the lines that are already stored.
//! Then the archive itself gets a position at its end, so that it is not unpacked again.

use std::fs::File;
use std::io::{self, BufReader};
use std::path::Path;
use std::time::{Duration, Instant};

use flate2::bufread::MultiGzDecoder;

use crate::position::{Position, Positions, Snapshot};
use crate::store::{Chunk, Update};
use crate::tail::{Name, Tail, Turn, Version};

/// An archive that has not changed for this long is taken to be complete.
const SETTLING_TIME: Duration = Duration::from_millis(500);
const RETRY_INTERVAL: Duration = Duration::from_mins(1);

pub(crate) struct Archive {
    file: File,
    pub(crate) name: Name,
    /// Whether the archive existed before the program's very first start. If so, it is not read.
    predates_store: bool,
    version: Option<Version>,
    state: State,
}

enum State {
    /// gzip may still be writing, or the last attempt failed for a reason such as a full disk.
    Waiting {
        until: Instant,
    },
    /// The archive is empty, truncated or corrupt. It is tried again only if it changes.
    Invalid,
    /// `end` is the position that the archive gets once all its lines are read.
    Reading {
        unpacked: Box<Tail>,
        end: Position,
    },
    Done {
        position: u64,
    },
}

impl Archive {
    pub(crate) fn new(file: File, name: Name, predates_store: bool) -> Self {
        let state = State::Waiting { until: Instant::now() };
        Self { file, name, predates_store, version: None, state }
    }

    /// Unpacks the archive once it is complete, and then reads one turn of its lines per call.
    ///
    /// The unpacked copy is a temporary file in `folder`.
    pub(crate) fn read(&mut self, positions: &mut Positions, folder: &Path) -> io::Result<Turn> {
        if let State::Reading { unpacked, end } = &mut self.state {
            if !unpacked.is_done {
                return unpacked.read(positions);
            }
            let end = end.clone();
            return Ok(self.finish(end, positions));
        }
        // Start waiting again whenever the archive changes.
        let version = Version::of(&self.file.metadata()?);
        if self.version != Some(version) {
            self.version = Some(version);
            let delay = if self.predates_store { Duration::ZERO } else { SETTLING_TIME };
            self.state = State::Waiting { until: Instant::now() + delay };
        }
        match self.state {
            State::Waiting { until } if Instant::now() >= until => {
                // This schedules a retry in case `open` fails. On success, it sets another state.
                self.state = State::Waiting { until: Instant::now() + RETRY_INTERVAL };
                self.open(version.size, positions, folder)
            }
            _ => Ok(Turn::Idle),
        }
    }

    /// The id of the position that must not be forgotten while this archive exists, or `None` if
    /// the archive has not been recognized yet.
    pub(crate) fn position(&self) -> Option<u64> {
        match &self.state {
            State::Waiting { .. } | State::Invalid => None,
            State::Reading { unpacked, .. } => unpacked.position,
            State::Done { position } => Some(*position),
        }
    }

    /// Whether the archive cannot be unpacked, and therefore needs no position.
    ///
    /// It may only have looked invalid because gzip had paused. gzip deletes the original after
    /// its last write, so the original keeps the position in use until the archive has changed.
    pub(crate) fn is_invalid(&self) -> bool {
        let is_unchanged = |metadata| self.version == Some(Version::of(&metadata));
        matches!(self.state, State::Invalid) && self.file.metadata().is_ok_and(is_unchanged)
    }

    pub(crate) fn is_reading(&self) -> bool {
        matches!(self.state, State::Reading { .. })
    }

    /// Unpacks the archive, unless it was read before or is older than the very first start.
    fn open(&mut self, size: u64, positions: &mut Positions, folder: &Path) -> io::Result<Turn> {
        if size == 0 {
            self.state = State::Invalid;
            return Ok(Turn::Idle);
        }
        let snapshot = Snapshot::new(&self.file, size, 0)?;
        // Unlike a rotated text file, an archive is never a partial copy of another one.
        let is_rotated = false;
        let mut end = positions.recognize(&snapshot, self.name.origin, is_rotated, None)?;
        if end.offset == snapshot.length {
            self.state = State::Done { position: end.id };
            return Ok(Turn::Idle);
        }
        snapshot.skip_to(&mut end, snapshot.length)?;
        if self.predates_store {
            self.predates_store = false;
            return Ok(self.finish(end, positions));
        }
        let unpacked = unpack(&self.file, folder);
        if unpacked.as_ref().is_err_and(is_invalid_gzip) {
            self.state = State::Invalid;
        }
        // Wrapping the error gets a truncated archive reported. The caller would ignore a plain
        // `UnexpectedEof`, which is normal when a text file is rotated.
        let unpacked = unpacked.map_err(io::Error::other)?;
        let unpacked = Box::new(Tail::new(unpacked, self.name.clone()));
        self.state = State::Reading { unpacked, end };
        Ok(Turn::Idle)
    }

    /// Records that the archive has been read to its end.
    fn finish(&mut self, end: Position, positions: &mut Positions) -> Turn {
        self.state = State::Done { position: end.id };
        positions.insert(end.clone());
        let chunk = Chunk { entries: Vec::new(), update: Some(Update::File(end)) };
        Turn::Read { chunk, has_more: false }
    }
}

fn unpack(mut archive: &File, folder: &Path) -> io::Result<File> {
    io::Seek::rewind(&mut archive)?;
    let mut unpacked = tempfile::tempfile_in(folder)?;
    io::copy(&mut MultiGzDecoder::new(BufReader::new(archive)), &mut unpacked)?;
    Ok(unpacked)
}

/// Whether [`unpack`] failed because of the archive's contents.
///
/// After any other error, such as a full disk, the retry needs the position to avoid duplicates.
fn is_invalid_gzip(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::InvalidInput | io::ErrorKind::UnexpectedEof)
}
