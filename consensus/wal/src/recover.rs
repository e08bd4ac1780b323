//! Opens a log: replays its segments, tells a torn write from corruption, and repairs the former.
//!
//! A crash can only tear data that was not durable yet. A batch is written only once all earlier
//! ones are durable, so an invalid batch that is followed by a valid one must have been corrupted
//! later. So must an invalid last batch, unless one of its sectors still contains the filler that
//! was there before. A corrupted log is rejected without being changed.

use std::collections::VecDeque;
use std::fmt;
use std::path::Path;

use super::disk::Directory;
use super::error::{Failed, OpenError};
use super::format::{
    Batch, Entry, FILLER, Header, Manifest, SECTOR, StoredBatch, has_unwritten_sector,
    other_version,
};
use super::options::Options;
use super::writer::{MANIFEST, Segment, Writer, create_manifest, segment_name};

/// What was found when a log was opened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Recovery {
    /// The sequence number of the last record, or 0 if the log has never had one.
    pub last: u64,
    /// The incomplete write that was removed from the end of the log, if there was one.
    pub torn_write: Option<TornWrite>,
}

/// A write that a crash has interrupted, so that its records were never acknowledged.
///
/// Rarely, damage to the last write before a crash looks the same, and acknowledged records are then
/// lost. A program should therefore report this to its operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TornWrite {
    pub file: String,
    pub offset: u64,
    pub bytes: u64,
}

impl fmt::Display for TornWrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "removed an incomplete write at byte {} of {}; that is normal after a crash, but if the \
             disk has damaged the write instead, its records may have been acknowledged",
            self.offset, self.file
        )
    }
}

/// Replays the segments in order.
struct Reader<'a> {
    options: &'a Options,
    replay: &'a mut dyn FnMut(Entry<'_>),
    /// The sequence number of the last record so far.
    last: u64,
    /// The segments before `newest`, oldest first.
    older: VecDeque<Header>,
    newest: Option<ReadSegment>,
}

/// A segment that has been replayed.
struct ReadSegment {
    header: Header,
    bytes: Vec<u8>,
    /// The end of the last valid batch.
    end: usize,
    /// The segment is known to be durable up to this offset.
    synced_to: usize,
}

pub(crate) fn open(
    path: &Path,
    options: &Options,
    replay: &mut dyn FnMut(Entry<'_>),
) -> Result<(Writer, Recovery), OpenError> {
    let directory = Directory::open(path)?;
    let names = directory.list()?;
    let has_manifest = names.iter().any(|name| name == MANIFEST);
    let manifest = if has_manifest { Some(read_manifest(&directory)?) } else { None };

    let mut reader = Reader { options, replay, last: 0, older: VecDeque::new(), newest: None };
    for number in segment_numbers(&names) {
        reader.read_segment(&directory, number)?;
    }
    reader.check_no_segment_is_missing(manifest)?;

    // The log is valid. Nothing has been written up to here.
    let Reader { last, older, newest, .. } = reader;
    let torn_write = newest.as_ref().and_then(ReadSegment::torn_write);
    let current = match newest {
        Some(newest) => newest.repair(&directory)?,
        None => Segment::create(&directory, options, 1, 1, 0)?,
    };
    let manifest = create_manifest(&directory, &older, &current)?;
    let writer = Writer {
        directory,
        manifest,
        options: options.clone(),
        older,
        current,
        last,
        batch: Batch::default(),
    };
    Ok((writer, Recovery { last, torn_write }))
}

impl Reader<'_> {
    fn read_segment(&mut self, directory: &Directory, number: u64) -> Result<(), OpenError> {
        let bytes = read_file(directory, &segment_name(number))?;
        let header = decode_header(&bytes, number, self.options.id)?;
        let first_batch = StoredBatch::decode(&bytes, &header, SECTOR)
            .filter(|batch| batch.records.clone().count() == 0)
            .ok_or_else(|| corrupt(number, SECTOR, "the first batch is invalid"))?;
        let end = first_batch.end;

        if let Some(previous) = self.newest.take() {
            self.check_no_gap(&previous, &header)?;
            self.older.push_back(previous.header);
        } else {
            self.last = header.first_sequence - 1;
        }

        let mut segment = ReadSegment { header, bytes, end, synced_to: end };
        self.replay_batches(&mut segment);
        segment.check_tail()?;
        self.newest = Some(segment);
        Ok(())
    }

    /// Replays the segment's batches up to the first one that is invalid or out of sequence.
    fn replay_batches(&mut self, segment: &mut ReadSegment) {
        while let Some(batch) = StoredBatch::decode(&segment.bytes, &segment.header, segment.end)
            && batch.first_sequence == self.last + 1
        {
            for record in batch.records {
                self.last += 1;
                (self.replay)(Entry { sequence: self.last, kind: record.kind, body: record.body });
            }
            segment.synced_to = segment.end;
            segment.end = batch.end;
        }
    }

    fn check_no_gap(&self, previous: &ReadSegment, next: &Header) -> Result<(), OpenError> {
        let number = previous.header.number;
        if next.number != number + 1 {
            return Err(corrupt(number + 1, 0, "the file is missing"));
        }
        if next.first_sequence != self.last + 1 {
            let reason = "records are missing between here and the next segment";
            return Err(corrupt(number, previous.end, reason));
        }
        Ok(())
    }

    /// Detects that the oldest or the newest segments have been deleted, or the manifest.
    fn check_no_segment_is_missing(&self, manifest: Option<Manifest>) -> Result<(), OpenError> {
        let missing = |number| Err(corrupt(number, 0, "the file is missing"));
        let Some(ReadSegment { header: newest, .. }) = &self.newest else {
            return match manifest {
                Some(manifest) => missing(manifest.newest),
                None => Ok(()),
            };
        };

        // A new log gets its manifest after its first segment.
        let listed = manifest.unwrap_or(Manifest { oldest: 1, newest: 0 });
        // A crash can come between creating a segment and listing it. That segment is then empty.
        let is_empty = newest.first_sequence == self.last + 1;
        let allowed = if is_empty { listed.newest.saturating_add(1) } else { listed.newest };
        if newest.number > allowed {
            return Err(corrupt_manifest("it is missing, or older than the segments"));
        }
        if newest.number < listed.newest {
            return missing(listed.newest);
        }

        // A crash can also leave a segment that is no longer listed, which does no harm.
        let oldest = self.older.front().unwrap_or(newest);
        if oldest.number > listed.oldest {
            return missing(listed.oldest);
        }
        Ok(())
    }
}

impl ReadSegment {
    /// Checks that a crash can explain everything after the last valid batch.
    fn check_tail(&self) -> Result<(), OpenError> {
        let was_durable = (self.end + SECTOR..self.bytes.len())
            .step_by(SECTOR)
            .any(|offset| StoredBatch::decode(&self.bytes, &self.header, offset).is_some());
        if was_durable {
            let reason = "the batch is invalid, although a later one shows that it was durable";
            return Err(corrupt(self.header.number, self.end, reason));
        }
        let is_full = self.end == self.bytes.len();
        if !is_full && !has_unwritten_sector(&self.bytes, self.end) {
            let reason = "this is neither a valid batch, nor a torn write, nor free space";
            return Err(corrupt(self.header.number, self.end, reason));
        }
        Ok(())
    }

    fn torn_write(&self) -> Option<TornWrite> {
        // The part of the file that has not been filled yet contains zeros.
        let is_data = |byte: &u8| *byte != FILLER && *byte != 0;
        let last_data = self.bytes[self.end..].iter().rposition(is_data)?;
        Some(TornWrite {
            file: segment_name(self.header.number),
            offset: self.end as u64,
            bytes: last_data as u64 + 1,
        })
    }

    /// Makes the valid batches durable, and overwrites the rest of the segment with the filler.
    ///
    /// A sync alone would not be enough. After a failed fsync, the page cache can hold data that is
    /// marked as written although the disk holds something else. That applies to the filler too.
    fn repair(self, directory: &Directory) -> Result<Segment, Failed> {
        let Self { header, mut bytes, end, synced_to } = self;
        bytes[end..].fill(FILLER);
        let mut file = directory.open_file(&segment_name(header.number))?;
        file.write_at(&bytes[synced_to..], synced_to)?;
        file.sync()?;
        // The segment's name may not be durable yet either.
        directory.sync()?;
        Ok(Segment { header, file, end, filled_to: bytes.len() })
    }
}

fn segment_numbers(file_names: &[String]) -> Vec<u64> {
    let mut numbers: Vec<u64> =
        file_names.iter().filter_map(|name| name.strip_suffix(".wal")?.parse().ok()).collect();
    numbers.sort_unstable();
    numbers
}

fn read_file(directory: &Directory, name: &str) -> Result<Vec<u8>, OpenError> {
    let bytes = directory.read(name)?;
    match other_version(&bytes) {
        Some(found) => Err(OpenError::OtherVersion { file: name.to_owned(), found }),
        None => Ok(bytes),
    }
}

fn read_manifest(directory: &Directory) -> Result<Manifest, OpenError> {
    let bytes = read_file(directory, MANIFEST)?;
    Manifest::decode(&bytes).ok_or_else(|| corrupt_manifest("its size or checksum is wrong"))
}

/// Decodes a segment's header, and checks that it matches the file and the log.
fn decode_header(bytes: &[u8], number: u64, log_id: u64) -> Result<Header, OpenError> {
    let file = segment_name(number);
    let header = Header::decode(bytes).ok_or_else(|| corrupt(number, 0, "it has no header"))?;
    if header.log_id != log_id {
        return Err(OpenError::OtherLog { file, found: header.log_id, wanted: log_id });
    }
    if header.number != number {
        return Err(corrupt(number, 0, "its header belongs to another segment"));
    }
    if header.file_size != bytes.len() as u64 {
        return Err(corrupt(number, 0, "its size does not match its header"));
    }
    Ok(header)
}

fn corrupt(segment: u64, offset: usize, reason: &'static str) -> OpenError {
    OpenError::Corrupt { file: segment_name(segment), offset, reason }
}

fn corrupt_manifest(reason: &'static str) -> OpenError {
    OpenError::Corrupt { file: MANIFEST.to_owned(), offset: 0, reason }
}
