//! Rotated files that were compressed with gzip.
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
    /// Whether the archive existed before the program's very first start.
    is_history: bool,
    version: Option<Version>,
    state: State,
}

enum State {
    /// gzip may still be writing, or the last attempt failed.
    Waiting {
        until: Instant,
    },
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
    pub(crate) fn new(file: File, name: Name, is_history: bool) -> Self {
        let state = State::Waiting { until: Instant::now() };
        Self { file, name, is_history, version: None, state }
    }

    /// Takes the next step. Temporary files go to `folder`.
    pub(crate) fn read(&mut self, positions: &mut Positions, folder: &Path) -> io::Result<Turn> {
        if let State::Reading { unpacked, end } = &mut self.state {
            if !unpacked.is_done {
                return unpacked.read(positions);
            }
            let end = end.clone();
            return Ok(self.finish(end, positions));
        }
        let version = Version::of(&self.file.metadata()?);
        if self.version != Some(version) {
            self.version = Some(version);
            let delay = if self.is_history { Duration::ZERO } else { SETTLING_TIME };
            self.state = State::Waiting { until: Instant::now() + delay };
        }
        match self.state {
            State::Waiting { until } if Instant::now() >= until && version.size > 0 => {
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
            State::Waiting { .. } => None,
            State::Reading { unpacked, .. } => unpacked.position,
            State::Done { position } => Some(*position),
        }
    }

    pub(crate) fn is_reading(&self) -> bool {
        matches!(self.state, State::Reading { .. })
    }

    /// Unpacks the archive, unless it was read before or is older than the very first start.
    fn open(&mut self, size: u64, positions: &mut Positions, folder: &Path) -> io::Result<Turn> {
        let snapshot = Snapshot::new(&self.file, size, 0)?;
        // Unlike a rotated text file, an archive is never a partial copy of another one.
        let is_rotated = false;
        let mut end = positions.recognize(&snapshot, self.name.origin, is_rotated, None)?;
        if end.offset == snapshot.length {
            self.state = State::Done { position: end.id };
            return Ok(Turn::Idle);
        }
        snapshot.skip_to(&mut end, snapshot.length)?;
        if self.is_history {
            self.is_history = false;
            return Ok(self.finish(end, positions));
        }
        let unpacked = unpack(&self.file, folder).map_err(io::Error::other)?;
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
