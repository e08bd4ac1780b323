//! Writes batches to the segments of an open log. Most commits are one write and one fsync.

use std::collections::VecDeque;

use super::disk::{Directory, File};
use super::error::Failed;
use super::format::{Batch, Carried, Header, Manifest, SECTOR, VERSION};
use super::options::{MAX_SEGMENT_BYTES, Options};

/// The file that holds the [`Manifest`]. It is named after the only segment that version 1 recorded.
pub(crate) const MANIFEST: &str = "newest";

/// New files are written under this name, and renamed when they are complete.
const TEMPORARY: &str = "next.new";

/// The size of the first segment, which is low so that a small log takes little disk space. Each
/// later segment is twice as large, up to the configured size.
const FIRST_SEGMENT_BYTES: u64 = 64 << 10;

/// A segment's free space is filled in steps, so that no commit has to wait for all of it.
const FILL_STEP: usize = 256 << 10;

/// The number of commits between two attempts to delete a released segment while the log is busy.
const COMMITS_PER_DELETION: u64 = 8;

/// The progress of a log.
#[derive(Debug, Clone, Copy, Default)]
pub struct Counts {
    /// The sequence number of the last durable record.
    pub durable: u64,
    /// The number of batches that have been synced since the log was opened.
    pub syncs: u64,
}

/// The files of an open log. It must not be used again after an error.
pub(crate) struct Writer {
    pub(crate) directory: Directory,
    pub(crate) manifest: File,
    pub(crate) options: Options,
    pub(crate) carried: Carried,
    /// The segments before the current one, oldest first.
    pub(crate) older: VecDeque<Header>,
    pub(crate) current: Segment,
    pub(crate) counts: Counts,
    /// The records that the next commit writes.
    pub(crate) batch: Batch,
}

/// The segment that new batches are written to.
pub(crate) struct Segment {
    pub(crate) header: Header,
    pub(crate) file: File,
    /// The offset of the next batch.
    pub(crate) end: usize,
    /// The filler is durable from `end` up to this offset.
    pub(crate) filled_to: usize,
}

impl Writer {
    /// Makes the batch durable. It may also delete a segment whose records are all before `released`.
    pub(crate) fn commit(&mut self, released: u64) -> Result<(), Failed> {
        let is_idle = self.batch.is_empty();
        let previous_segment = self.current.header.number;
        if !is_idle {
            self.write_batch()?;
        }

        // Deleting a segment is slow and delays the callers, so most commits skip it. A commit that
        // has created a segment always tries, so that deletion keeps up with creation.
        let has_new_segment = self.current.header.number != previous_segment;
        if is_idle || has_new_segment || self.counts.syncs.is_multiple_of(COMMITS_PER_DELETION) {
            self.delete_oldest_segment(released)?;
        }
        Ok(())
    }

    /// Writes an empty batch, which proves that all earlier ones were durable. Later corruption of
    /// the last records can then not be mistaken for a torn write.
    pub(crate) fn seal(&mut self) -> Result<(), Failed> {
        self.write_batch()
    }

    fn write_batch(&mut self) -> Result<(), Failed> {
        let first_sequence = self.counts.durable + 1;
        if self.current.end + self.batch.size() > self.current.header.file_size as usize {
            let next = Segment::create(
                &self.directory,
                &self.options,
                self.current.header.number + 1,
                first_sequence,
                &self.carried,
                self.batch.size(),
            )?;
            self.older.push_back(self.current.header);
            self.current = next;
            // The manifest must list the segment before a record is written to it.
            self.update_manifest()?;
        }
        for record in self.batch.records() {
            self.counts.durable += 1;
            self.carried.update(self.counts.durable, &record);
        }
        let bytes = self.batch.encode(&self.current.header, self.current.end, first_sequence);
        self.current.append_and_sync(bytes)?;
        self.counts.syncs += 1;
        self.batch.clear();
        Ok(())
    }

    fn delete_oldest_segment(&mut self, released: u64) -> Result<(), Failed> {
        let Some(oldest) = self.older.front() else { return Ok(()) };
        let successor = self.older.get(1).unwrap_or(&self.current.header);
        if successor.first_sequence > released {
            return Ok(());
        }
        let name = segment_name(oldest.number);
        self.older.pop_front();
        // The manifest comes first. Otherwise, the segment would look lost after a crash.
        self.update_manifest()?;
        self.directory.remove(&name)?;
        // Without a sync per deletion, a crash could leave a gap, which would look like lost data.
        self.directory.sync()
    }

    /// Overwrites the manifest in place. That needs no free disk space, and is atomic because the
    /// manifest fits into one sector.
    fn update_manifest(&mut self) -> Result<(), Failed> {
        self.manifest.write_at(&manifest_of(&self.older, &self.current).encode(), 0)?;
        self.manifest.sync()
    }
}

impl Segment {
    /// Creates a segment with free space for at least `batch_size` bytes. All earlier records must be
    /// durable.
    pub(crate) fn create(
        directory: &Directory,
        options: &Options,
        number: u64,
        first_sequence: u64,
        carried: &Carried,
        batch_size: usize,
    ) -> Result<Self, Failed> {
        let mut carried = carried.to_batch();
        let end = SECTOR + carried.size();

        // The file gets its final size now, so that later syncs need not update its length. At
        // least half of the usual size is left free after the carried records. Otherwise, large
        // carried records could fill the segment, and every commit would need a new one.
        let usual_size = usual_segment_size(options, number);
        let free = batch_size.max(usual_size / 2);
        let size = usual_size.max(end + free).next_multiple_of(SECTOR);

        let header = Header {
            version: VERSION,
            log_id: options.id,
            number,
            first_sequence,
            file_size: size as u64,
        };
        let mut bytes = header.encode().to_vec();
        bytes.extend(carried.encode(&header, SECTOR, first_sequence));
        bytes.extend([header.filler(); SECTOR]);
        let file = create_atomically(directory, &segment_name(number), &bytes, size)?;
        Ok(Self { header, file, end, filled_to: bytes.len() })
    }

    fn append_and_sync(&mut self, bytes: &[u8]) -> Result<(), Failed> {
        let end = self.end + bytes.len();
        // The sector after the batch is filled too, because it marks the end of the log.
        self.fill_to(end + SECTOR)?;
        self.file.write_at(bytes, self.end)?;
        self.file.sync()?;
        self.end = end;
        Ok(())
    }

    /// Makes the filler durable at least up to this offset, or to the end of the file.
    ///
    /// This also allocates disk blocks, so the next syncs need not update any metadata.
    fn fill_to(&mut self, offset: usize) -> Result<(), Failed> {
        let size = self.header.file_size as usize;
        if self.filled_to >= offset.min(size) {
            return Ok(());
        }
        let target = size.min(offset + FILL_STEP);
        self.file.write_at(&vec![self.header.filler(); target - self.filled_to], self.filled_to)?;
        self.file.sync()?;
        self.filled_to = target;
        Ok(())
    }
}

pub(crate) fn segment_name(number: u64) -> String {
    format!("{number:020}.wal")
}

/// Creates or replaces the manifest, and returns its file. The segments must be durable.
pub(crate) fn create_manifest(
    directory: &Directory,
    older: &VecDeque<Header>,
    current: &Segment,
) -> Result<File, Failed> {
    let bytes = manifest_of(older, current).encode();
    create_atomically(directory, MANIFEST, &bytes, bytes.len())
}

fn manifest_of(older: &VecDeque<Header>, current: &Segment) -> Manifest {
    let oldest = older.front().unwrap_or(&current.header);
    Manifest { oldest: oldest.number, newest: current.header.number }
}

fn usual_segment_size(options: &Options, number: u64) -> usize {
    let max_doublings = (MAX_SEGMENT_BYTES / FIRST_SEGMENT_BYTES).ilog2();
    let grown = FIRST_SEGMENT_BYTES << (number - 1).min(u64::from(max_doublings));
    grown.min(options.segment_bytes) as usize
}

/// Creates a file of `size` bytes that contains `bytes` and then zeros. After a crash, the file is
/// either complete or missing.
fn create_atomically(
    directory: &Directory,
    name: &str,
    bytes: &[u8],
    size: usize,
) -> Result<File, Failed> {
    let mut file = directory.create(TEMPORARY)?;
    file.write_at(bytes, 0)?;
    if size > bytes.len() {
        file.write_at(&[0], size - 1)?;
    }
    file.sync()?;
    directory.rename(TEMPORARY, name)?;
    directory.sync()?;
    Ok(file)
}
