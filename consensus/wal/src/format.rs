//! The format of a log's files: the *segments*, which hold the records, and one *manifest*.
//!
//! The first sector of a segment is its header. The rest consists of *batches*, which are groups of
//! records with one checksum. The first batch is empty, and each commit adds another. Every batch
//! starts a new sector, so a torn write can never damage a sector that contains durable data.
//!
//! The free space after the last batch contains a *filler* byte. A sector that a crash has left
//! unwritten therefore differs from one that has been overwritten with zeros.
//!
//! | Offset | Field of the header |
//! |---|---|
//! | 0 | `cookbwal` |
//! | 8 | format version |
//! | 12 | checksum of the rest of the sector |
//! | 16 | ID of the log |
//! | 24 | number of the segment |
//! | 32 | sequence number of the first record |
//! | 40 | size of the file |
//!
//! | Offset | Field of a batch |
//! |---|---|
//! | 0 | `btch` |
//! | 4 | checksum of the log's ID, the segment's number, the batch's offset, and all later fields |
//! | 8 | sequence number of the first record |
//! | 16 | offset of the batch |
//! | 24 | total size of the records |
//! | 28 | number of records |
//! | 32 | the records, each with length (4 bytes), kind (1), a zero byte and body |
//!
//! | Offset | Field of the manifest |
//! |---|---|
//! | 0 | number of the newest segment |
//! | 8 | format version |
//! | 12 | checksum of the other fields |
//! | 16 | number of the oldest segment |
//!
//! All numbers are little-endian. Future versions keep the first 12 bytes of both kinds of files,
//! so that they can be recognized and rejected.

use std::array;

use crc32c::{crc32c, crc32c_append};

/// The unit that a disk writes atomically.
pub(crate) const SECTOR: usize = 512;
const VERSION: u32 = 2;
/// Damaged sectors often read as all zeros or all ones, so the filler is neither.
pub(crate) const FILLER: u8 = 0xa5;
const MAGIC: [u8; 8] = *b"cookbwal";
const BATCH_MAGIC: [u8; 4] = *b"btch";
const BATCH_HEADER: usize = 32;
const RECORD_HEADER: usize = 6;
const MANIFEST_BYTES: usize = 24;

/// A record to append. The caller decides what its kind and its body mean.
#[derive(Debug, Clone, Copy)]
pub struct Record<'a> {
    pub(crate) kind: u8,
    pub(crate) body: &'a [u8],
}

impl<'a> Record<'a> {
    /// Creates a record.
    pub const fn new(kind: u8, body: &'a [u8]) -> Self {
        Self { kind, body }
    }
}

/// A record that is replayed when the log is opened.
#[derive(Debug, Clone, Copy)]
pub struct Entry<'a> {
    /// The record's sequence number. Records are numbered consecutively, starting at 1.
    pub sequence: u64,
    pub kind: u8,
    pub body: &'a [u8],
}

/// The range of segments that must exist. Without it, a log that has lost its oldest or newest
/// segments would look complete.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Manifest {
    pub(crate) oldest: u64,
    pub(crate) newest: u64,
}

impl Manifest {
    pub(crate) fn encode(self) -> [u8; MANIFEST_BYTES] {
        let mut bytes = [0; MANIFEST_BYTES];
        bytes[..8].copy_from_slice(&self.newest.to_le_bytes());
        bytes[8..12].copy_from_slice(&VERSION.to_le_bytes());
        bytes[16..24].copy_from_slice(&self.oldest.to_le_bytes());
        let checksum = checksum_without_own_field(&bytes);
        bytes[12..16].copy_from_slice(&checksum.to_le_bytes());
        bytes
    }

    /// Returns `None` unless the bytes are a valid manifest.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        if bytes.len() != MANIFEST_BYTES || u32_at(bytes, 12) != checksum_without_own_field(bytes) {
            return None;
        }
        Some(Self { oldest: u64_at(bytes, 16), newest: u64_at(bytes, 0) })
    }
}

/// The first sector of a segment.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Header {
    pub(crate) log_id: u64,
    /// Segments are numbered consecutively, starting at 1.
    pub(crate) number: u64,
    pub(crate) first_sequence: u64,
    pub(crate) file_size: u64,
}

impl Header {
    pub(crate) fn encode(&self) -> [u8; SECTOR] {
        let mut sector = [0; SECTOR];
        sector[..8].copy_from_slice(&MAGIC);
        sector[8..12].copy_from_slice(&VERSION.to_le_bytes());
        sector[16..24].copy_from_slice(&self.log_id.to_le_bytes());
        sector[24..32].copy_from_slice(&self.number.to_le_bytes());
        sector[32..40].copy_from_slice(&self.first_sequence.to_le_bytes());
        sector[40..48].copy_from_slice(&self.file_size.to_le_bytes());
        let checksum = checksum_without_own_field(&sector);
        sector[12..16].copy_from_slice(&checksum.to_le_bytes());
        sector
    }

    /// Returns `None` unless the segment begins with a valid header.
    pub(crate) fn decode(segment: &[u8]) -> Option<Self> {
        let sector = segment.first_chunk::<SECTOR>()?;
        if sector[..8] != MAGIC || u32_at(sector, 12) != checksum_without_own_field(sector) {
            return None;
        }
        Some(Self {
            log_id: u64_at(sector, 16),
            number: u64_at(sector, 24),
            first_sequence: u64_at(sector, 32),
            file_size: u64_at(sector, 40),
        })
    }

    /// Computes the checksum of a batch. It includes the batch's location, so that a copy is invalid
    /// anywhere else: in another segment, in another log, or inside the body of a record.
    fn batch_checksum(&self, offset: usize, batch: &[u8]) -> u32 {
        let location = [self.log_id, self.number, offset as u64].map(u64::to_le_bytes);
        crc32c_append(crc32c(location.as_flattened()), &batch[8..])
    }
}

/// Returns the format version of a segment or a manifest, unless it is this program's.
pub(crate) fn other_version(file: &[u8]) -> Option<u32> {
    let version = u32_at(file.first_chunk::<12>()?, 8);
    // All zeros or all ones are damage, which the checksum will reveal.
    (![VERSION, 0, u32::MAX].contains(&version)).then_some(version)
}

/// Records that will be written together.
pub(crate) struct Batch {
    /// Space for the batch's header, followed by the encoded records.
    bytes: Vec<u8>,
    count: u32,
}

impl Default for Batch {
    fn default() -> Self {
        Self { bytes: vec![0; BATCH_HEADER], count: 0 }
    }
}

impl Batch {
    pub(crate) fn push(&mut self, record: &Record<'_>) {
        self.bytes.extend((record.body.len() as u32).to_le_bytes());
        self.bytes.extend([record.kind, 0]);
        self.bytes.extend(record.body);
        self.count += 1;
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Removes all records, and keeps the allocation.
    pub(crate) fn clear(&mut self) {
        self.bytes.truncate(BATCH_HEADER);
        self.count = 0;
    }

    /// Returns the size on the disk, which is a whole number of sectors.
    pub(crate) fn size(&self) -> usize {
        self.bytes.len().next_multiple_of(SECTOR)
    }

    pub(crate) fn record_count(&self) -> u64 {
        self.count.into()
    }

    /// Returns the bytes to write at `offset`. Everything before that offset must be durable.
    pub(crate) fn encode(&mut self, header: &Header, offset: usize, first_sequence: u64) -> &[u8] {
        let length = u32::try_from(self.bytes.len() - BATCH_HEADER).expect("`append` limits it");
        self.bytes[..4].copy_from_slice(&BATCH_MAGIC);
        self.bytes[8..16].copy_from_slice(&first_sequence.to_le_bytes());
        self.bytes[16..24].copy_from_slice(&(offset as u64).to_le_bytes());
        self.bytes[24..28].copy_from_slice(&length.to_le_bytes());
        self.bytes[28..32].copy_from_slice(&self.count.to_le_bytes());
        let checksum = header.batch_checksum(offset, &self.bytes);
        self.bytes[4..8].copy_from_slice(&checksum.to_le_bytes());
        self.bytes.resize(self.size(), 0);
        &self.bytes
    }
}

/// A valid batch that was read from a segment.
pub(crate) struct StoredBatch<'a> {
    pub(crate) first_sequence: u64,
    pub(crate) records: Records<'a>,
    /// The offset of the next batch.
    pub(crate) end: usize,
}

impl<'a> StoredBatch<'a> {
    /// Returns `None` unless the segment contains a valid batch at this offset.
    pub(crate) fn decode(segment: &'a [u8], header: &Header, offset: usize) -> Option<Self> {
        let length = claimed_length(segment, offset)?;
        let bytes = segment.get(offset..offset + length)?;
        if header.batch_checksum(offset, bytes) != u32_at(bytes, 4) {
            return None;
        }
        // A checksum can match by chance, so the structure is checked too.
        let records = Records(&bytes[BATCH_HEADER..]);
        if records.clone().count() != u32_at(bytes, 28) as usize {
            return None;
        }
        Some(Self {
            first_sequence: u64_at(bytes, 8),
            records,
            end: offset + length.next_multiple_of(SECTOR),
        })
    }
}

/// Returns whether a batch that would begin at this offset has a sector that was never written.
///
/// Such a sector still contains the filler. If an invalid batch has none, no crash can explain it.
pub(crate) fn has_unwritten_sector(segment: &[u8], offset: usize) -> bool {
    // Without a length, only the first sector is known to belong to the batch.
    let length = claimed_length(segment, offset).unwrap_or(SECTOR);
    let end = offset + length.next_multiple_of(SECTOR);
    let Some(bytes) = segment.get(offset..end) else { return false };
    bytes.chunks(SECTOR).any(|sector| sector == [FILLER; SECTOR])
}

/// Returns the length of the batch at this offset, according to its unverified header.
fn claimed_length(segment: &[u8], offset: usize) -> Option<usize> {
    let header = segment.get(offset..)?.first_chunk::<BATCH_HEADER>()?;
    (header[..4] == BATCH_MAGIC).then(|| BATCH_HEADER + u32_at(header, 24) as usize)
}

/// An iterator over encoded records.
#[derive(Clone)]
pub(crate) struct Records<'a>(&'a [u8]);

impl<'a> Iterator for Records<'a> {
    type Item = Record<'a>;

    fn next(&mut self) -> Option<Record<'a>> {
        let (header, rest) = self.0.split_first_chunk::<RECORD_HEADER>()?;
        let (body, rest) = rest.split_at_checked(u32_at(header, 0) as usize)?;
        self.0 = rest;
        Some(Record { kind: header[4], body })
    }
}

/// Computes the checksum of a segment's header or of a manifest. Both store it in bytes 12 to 15.
fn checksum_without_own_field(bytes: &[u8]) -> u32 {
    crc32c_append(crc32c(&bytes[..12]), &bytes[16..])
}

fn u32_at(bytes: &[u8], offset: usize) -> u32 {
    u32::from_le_bytes(array::from_fn(|index| bytes[offset + index]))
}

fn u64_at(bytes: &[u8], offset: usize) -> u64 {
    u64::from_le_bytes(array::from_fn(|index| bytes[offset + index]))
}
