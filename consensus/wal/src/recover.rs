//! Opens a log: replays its segments, tells a torn write from corruption, and repairs the former.
//!
//! A crash can only tear data that was not durable yet. Every batch records how much of its segment
//! was durable when it was written, so an invalid batch within that range must have been corrupted
//! later. The same is true of an invalid last batch that has no missing sector. A corrupted log is
//! rejected without being changed.

use std::collections::VecDeque;
use std::path::Path;

use super::disk::Directory;
use super::error::{Failed, OpenError};
use super::format::{
    Batch, Carried, Entry, Header, Record, SECTOR, StoredBatch, VERSION, is_fully_written,
    later_version,
};
use super::options::Options;
use super::writer::{Counts, NEWEST, Segment, Writer, segment_name, write_newest};

/// What was found when a log was opened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Recovery {
    /// The sequence number of the last record, or 0 if the log has never had one.
    pub last: u64,
    /// The incomplete write that was removed from the end of the log, if there was one.
    pub torn_write: Option<TornWrite>,
}

/// A write that a crash has interrupted. Its records were never acknowledged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TornWrite {
    pub file: String,
    pub offset: u64,
    pub bytes: u64,
}

/// Replays the segments in order.
struct Reader<'a> {
    options: &'a Options,
    replay: &'a mut dyn FnMut(Entry<'_>),
    carried: Carried,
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
    let has_newest_file = names.iter().any(|name| name == NEWEST);
    let recorded_newest = if has_newest_file { read_newest(&directory)? } else { 0 };

    let mut reader = Reader {
        options,
        replay,
        carried: Carried::default(),
        last: 0,
        older: VecDeque::new(),
        newest: None,
    };
    for number in segment_numbers(&names) {
        reader.read_segment(&directory, number)?;
    }
    reader.check_newest(recorded_newest)?;

    // The log is valid. Nothing has been written up to here.
    let Reader { carried, last, older, newest, .. } = reader;
    let torn_write = newest.as_ref().and_then(ReadSegment::torn_write);
    let current = match newest {
        Some(newest) => newest.repair(&directory, recorded_newest)?,
        None => Segment::create(&directory, options, 1, 1, &carried, 0)?,
    };
    let writer = Writer {
        directory,
        options: options.clone(),
        carried,
        older,
        current,
        counts: Counts { durable: last, syncs: 0 },
        batch: Batch::default(),
    };
    Ok((writer, Recovery { last, torn_write }))
}

impl Reader<'_> {
    fn read_segment(&mut self, directory: &Directory, number: u64) -> Result<(), OpenError> {
        let bytes = directory.read(&segment_name(number))?;
        let header = decode_header(&bytes, number, self.options.id)?;
        let carried = StoredBatch::decode(&bytes, &header, SECTOR)
            .ok_or_else(|| corrupt(number, SECTOR, "the carried records are invalid"))?;
        let end = carried.end;

        if let Some(previous) = self.newest.take() {
            self.check_no_gap(&previous, &header)?;
            self.older.push_back(previous.header);
        } else {
            // The carried records are all that is left of the released segments.
            for entry in carried.records.filter_map(Carried::decode) {
                self.replay_record(entry.sequence, Record::carried(entry.kind, entry.body));
            }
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
                self.replay_record(self.last, record);
            }
            segment.end = batch.end;
            segment.synced_to = segment.synced_to.max(batch.synced_to);
        }
    }

    fn replay_record(&mut self, sequence: u64, record: Record<'_>) {
        self.carried.update(sequence, &record);
        (self.replay)(Entry { sequence, kind: record.kind, body: record.body });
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

    /// Detects that the newest segments have been deleted, or the file that records their number.
    fn check_newest(&self, recorded: u64) -> Result<(), OpenError> {
        let newest = self.newest.as_ref().map(|segment| segment.header).unwrap_or_default();
        let required = if self.options.must_exist { recorded.max(1) } else { recorded };
        if newest.number < required {
            return Err(corrupt(required, 0, "the file is missing"));
        }

        // A crash can come between creating a segment and recording it. That segment is then empty.
        let is_empty = newest.first_sequence == self.last + 1;
        let allowed = if is_empty { recorded + 1 } else { recorded };
        if newest.number > allowed {
            let reason = "it is missing, or older than the segments";
            return Err(OpenError::Corrupt { file: NEWEST.to_owned(), offset: 0, reason });
        }
        Ok(())
    }
}

impl ReadSegment {
    /// Checks that a crash can explain everything after the last valid batch.
    fn check_tail(&self) -> Result<(), OpenError> {
        let was_durable = (self.end..self.bytes.len())
            .step_by(SECTOR)
            .filter_map(|offset| StoredBatch::decode(&self.bytes, &self.header, offset))
            .any(|later| later.synced_to > self.end);
        if was_durable {
            let reason = "the batch is invalid, although a later one shows that it was durable";
            return Err(corrupt(self.header.number, self.end, reason));
        }
        if is_fully_written(&self.bytes, self.end) {
            let reason = "the batch is invalid, although all of it was written";
            return Err(corrupt(self.header.number, self.end, reason));
        }
        Ok(())
    }

    fn torn_write(&self) -> Option<TornWrite> {
        let last_nonzero = self.bytes[self.end..].iter().rposition(|byte| *byte != 0)?;
        Some(TornWrite {
            file: segment_name(self.header.number),
            offset: self.end as u64,
            bytes: last_nonzero as u64 + 1,
        })
    }

    /// Makes the valid batches durable, and overwrites the rest of the segment with zeros.
    ///
    /// A sync alone would not be enough. After a failed fsync, the page cache can hold data that is
    /// marked as written although the disk holds something else. That applies to the zeros too.
    fn repair(self, directory: &Directory, recorded_newest: u64) -> Result<Segment, Failed> {
        let Self { header, mut bytes, end, synced_to } = self;
        bytes[end..].fill(0);
        let mut file = directory.open_file(&segment_name(header.number))?;
        file.write_at(&bytes[synced_to..], synced_to)?;
        file.sync()?;
        // The segment's name may not be durable yet either.
        directory.sync()?;
        if header.number > recorded_newest {
            write_newest(directory, header.number)?;
        }
        Ok(Segment { header, file, end, allocated: bytes.len() })
    }
}

fn segment_numbers(file_names: &[String]) -> Vec<u64> {
    let mut numbers: Vec<u64> =
        file_names.iter().filter_map(|name| name.strip_suffix(".wal")?.parse().ok()).collect();
    numbers.sort_unstable();
    numbers
}

/// Returns the segment number in the file [`NEWEST`], or 0 if that file is too short.
fn read_newest(directory: &Directory) -> Result<u64, OpenError> {
    let bytes = directory.read(NEWEST)?;
    let Some((number, rest)) = bytes.split_first_chunk() else { return Ok(0) };

    // In version 1 the field is optional.
    let version = rest.first_chunk().map_or(1, |version| u32::from_le_bytes(*version));
    if version > VERSION {
        return Err(OpenError::LaterVersion { file: NEWEST.to_owned(), found: version });
    }
    Ok(u64::from_le_bytes(*number))
}

/// Decodes a segment's header, and checks that it matches the file and the log.
fn decode_header(bytes: &[u8], number: u64, log_id: u64) -> Result<Header, OpenError> {
    let file = segment_name(number);
    if let Some(found) = later_version(bytes) {
        return Err(OpenError::LaterVersion { file, found });
    }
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
