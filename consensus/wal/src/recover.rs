//! Opens a log: reads all segments, tells a torn end from damage, and makes safe what it found.
//!
//! A crash can only tear what was not safe yet. Each batch says what was safe before it; if that is not
//! whole, it was damaged since, and the log is refused as it is. So is a last batch of which no sector is missing.

use std::collections::VecDeque;
use std::path::Path;

use super::disk::{File, Folder};
use super::error::{Failed, OpenError};
use super::format::{
    Batch, Entry, Found, Header, Record, SECTOR, VERSION, is_damaged, later_version,
};
use super::wal::{Counts, Options};
use super::writer::{Carried, NEWEST, Writer, carry, create, name_of, note_newest};

/// What was found when a log was opened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Recovery {
    /// The sequence of the last record; 0 in a log that never had one.
    pub last: u64,
    /// What was cut off the end: it was being written when the power went, and nobody was told that it is safe.
    pub cut: Option<Cut>,
}

/// A torn end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cut {
    pub file: String,
    pub offset: u64,
    pub bytes: u64,
}

/// What is known of a log while it is read.
struct Reader<'a> {
    options: &'a Options,
    replay: &'a mut dyn FnMut(Entry<'_>),
    carried: Carried,
    /// The sequence of the last record.
    last: u64,
    segments: VecDeque<Header>,
    /// Of the newest segment.
    bytes: Vec<u8>,
    /// Where its last whole batch ends.
    end: usize,
    /// Some batch says that all before this was safe.
    synced_to: usize,
}

pub(crate) fn open(
    path: &Path,
    options: &Options,
    replay: &mut dyn FnMut(Entry<'_>),
) -> Result<(Writer, Option<Cut>), OpenError> {
    let folder = Folder::open(path)?;
    let names = folder.list()?;
    let noted = if names.iter().any(|name| name == NEWEST) { read_newest(&folder)? } else { 0 };
    let mut numbers: Vec<u64> =
        names.iter().filter_map(|name| name.strip_suffix(".wal")?.parse().ok()).collect();
    numbers.sort_unstable();
    let (carried, segments, bytes) = (Carried::new(), VecDeque::new(), Vec::new());
    let mut log =
        Reader { options, replay, carried, last: 0, segments, bytes, end: 0, synced_to: 0 };
    for number in numbers {
        log.read(&folder, number)?;
    }
    log.check_newest(noted)?;
    let cut = log.torn_end();
    let file = if let Some(newest) = log.segments.back() {
        let file = log.mend(&folder, newest.number)?;
        if newest.number > noted {
            note_newest(&folder, newest.number)?;
        }
        file
    } else {
        let (header, file, end) = create(&folder, options, 1, 1, &log.carried, 0)?;
        log.segments.push_back(header);
        log.end = end;
        file
    };
    // What was there was written anew.
    let placed = log.end.max(log.bytes.len());
    let Reader { carried, segments, end, last, .. } = log;
    let (options, batch) = (options.clone(), Batch::default());
    let counts = Counts { durable: last, syncs: 0 };
    Ok((Writer { folder, options, carried, segments, file, end, placed, counts, batch }, cut))
}

/// Returns the segment number in the file [`NEWEST`], or 0 if that file is too short.
fn read_newest(folder: &Folder) -> Result<u64, OpenError> {
    let bytes = folder.read(NEWEST)?;
    let Some((number, rest)) = bytes.split_first_chunk() else { return Ok(0) };

    // In version 1 the field is optional.
    let version = rest.first_chunk().map_or(1, |version| u32::from_le_bytes(*version));
    if version > VERSION {
        return Err(OpenError::LaterVersion { file: NEWEST.to_owned(), found: version });
    }
    Ok(u64::from_le_bytes(*number))
}

impl Reader<'_> {
    /// Reads the next segment.
    fn read(&mut self, folder: &Folder, number: u64) -> Result<(), OpenError> {
        let bytes = folder.read(&name_of(number))?;
        let header = self.header(number, &bytes)?;
        let head = Found::at(SECTOR, &bytes, &header)
            .ok_or_else(|| corrupt(number, SECTOR, "the carried records are damaged"))?;
        if let Some(before) = self.segments.back() {
            if number != before.number + 1 {
                return Err(corrupt(before.number + 1, 0, "the file is missing"));
            }
            if header.first != self.last + 1 {
                let why = "the next segment begins later, so records are missing here";
                return Err(corrupt(before.number, self.end, why));
            }
        } else {
            // All that is left of what was before.
            for Record { kind, body, .. } in head.records {
                if let Some((sequence, rest)) = body.split_first_chunk() {
                    let sequence = u64::from_le_bytes(*sequence);
                    (self.replay)(Entry { sequence, kind, body: rest });
                    self.carried.push((kind, body.to_vec()));
                }
            }
            self.last = header.first - 1;
        }
        (self.end, self.synced_to) = (head.end, head.end);
        while let Some(batch) =
            Found::at(self.end, &bytes, &header).filter(|batch| batch.first == self.last + 1)
        {
            for record in batch.records {
                self.last += 1;
                carry(&mut self.carried, self.last, &record);
                let Record { kind, body, .. } = record;
                (self.replay)(Entry { sequence: self.last, kind, body });
            }
            (self.end, self.synced_to) = (batch.end, self.synced_to.max(batch.synced_to));
        }
        // A whole batch may stand behind one that is not.
        let beyond = (self.end..bytes.len()).step_by(SECTOR);
        let beyond = beyond.filter_map(|at| Some(Found::at(at, &bytes, &header)?.synced_to));
        if beyond.max() > Some(self.end) {
            let why = "this is no batch, but a later one says that all was safe up to it";
            return Err(corrupt(number, self.end, why));
        }
        if is_damaged(self.end, &bytes) {
            let why = "all of this batch was written, and is not what it was";
            return Err(corrupt(number, self.end, why));
        }
        self.segments.push_back(header);
        self.bytes = bytes;
        Ok(())
    }

    fn header(&self, number: u64, bytes: &[u8]) -> Result<Header, OpenError> {
        let file = name_of(number);
        if let Some(found) = later_version(bytes) {
            return Err(OpenError::LaterVersion { file, found });
        }
        let header = Header::decode(bytes).ok_or_else(|| corrupt(number, 0, "it has no header"))?;
        if header.log != self.options.id {
            return Err(OpenError::OtherLog { file, found: header.log, wanted: self.options.id });
        }
        if header.number != number {
            return Err(corrupt(number, 0, "its header is that of another segment"));
        }
        if header.size != bytes.len() as u64 {
            return Err(corrupt(number, 0, "it has not the length that its header says"));
        }
        Ok(header)
    }

    /// Refuses what is left when the newest segments were deleted, or all.
    fn check_newest(&self, noted: u64) -> Result<(), OpenError> {
        let newest = self.segments.back().copied().unwrap_or_default();
        let wanted = noted.max(u64::from(self.options.must_exist));
        if newest.number < wanted {
            return Err(corrupt(wanted, 0, "the file is missing"));
        }
        // The power may have gone before a new segment was noted: then it holds no record yet.
        if newest.number > noted + u64::from(newest.first == self.last + 1) {
            let why = "it is missing, or older than the segments";
            return Err(OpenError::Corrupt { file: NEWEST.to_owned(), offset: 0, why });
        }
        Ok(())
    }

    fn torn_end(&self) -> Option<Cut> {
        let last = self.bytes[self.end..].iter().rposition(|byte| *byte != 0)?;
        let file = name_of(self.segments.back()?.number);
        Some(Cut { file, offset: self.end as u64, bytes: last as u64 + 1 })
    }

    /// Makes safe what was read, and zeros of all that follows.
    ///
    /// What no batch vouches for is written anew: after an fsync that failed, or before one that never came, it
    /// may stand in the system's memory alone, where another fsync would find nothing to do.
    fn mend(&self, folder: &Folder, newest: u64) -> Result<File, Failed> {
        let mut bytes = self.bytes[self.synced_to..self.end].to_vec();
        bytes.resize(self.bytes.len() - self.synced_to, 0);
        let mut file = folder.open_file(&name_of(newest))?;
        file.write_at(&bytes, self.synced_to)?;
        file.sync()?;
        // That it is there at all may not be safe yet either.
        folder.sync()?;
        Ok(file)
    }
}

fn corrupt(number: u64, offset: usize, why: &'static str) -> OpenError {
    OpenError::Corrupt { file: name_of(number), offset, why }
}
