//! Writes batches to the segments of an open log. Most commits are one write and one fsync.

use std::collections::VecDeque;

use super::disk::{Directory, File};
use super::error::Failed;
use super::format::{Batch, FILLER, Header, Manifest, SECTOR};
use super::options::{MAX_SEGMENT_BYTES, Options};

/// The file that holds the [`Manifest`].
pub(crate) const MANIFEST: &str = "newest";

/// New files are written under this name, and renamed when they are complete.
const TEMPORARY: &str = "next.new";

/// The size of the first segment, which is low so that a small log takes little disk space. Each
/// later segment is twice as large, up to the configured size.
const FIRST_SEGMENT_BYTES: u64 = 64 << 10;

/// A segment's free space is filled in steps, so that no commit has to wait for all of it.
const FILL_STEP: usize = 256 << 10;

/// The files of an open log. It must not be used again after an error.
pub(crate) struct Writer {
    pub(crate) directory: Directory,
    pub(crate) manifest: File,
    pub(crate) options: Options,
    /// The segments before the current one, oldest first.
    pub(crate) older: VecDeque<Header>,
    pub(crate) current: Segment,
    /// The sequence number of the last durable record.
    pub(crate) last: u64,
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
    /// Makes the batch durable, and deletes the segments whose records are all before `released`.
    pub(crate) fn commit(&mut self, released: u64) -> Result<(), Failed> {
        if !self.batch.is_empty() {
            self.write_batch()?;
        }
        self.delete_segments(released)
    }

    /// Writes an empty batch, which proves that all earlier ones were durable. Later corruption of
    /// the last records can then not be mistaken for a torn write.
    pub(crate) fn seal(&mut self) -> Result<(), Failed> {
        self.write_batch()
    }

    fn write_batch(&mut self) -> Result<(), Failed> {
        let first_sequence = self.last + 1;
        if self.current.end + self.batch.size() > self.current.header.file_size as usize {
            let next = Segment::create(
                &self.directory,
                &self.options,
                self.current.header.number + 1,
                first_sequence,
                self.batch.size(),
            )?;
            self.older.push_back(self.current.header);
            self.current = next;
            // The manifest must list the segment before a record is written to it.
            self.update_manifest()?;
        }
        let bytes = self.batch.encode(&self.current.header, self.current.end, first_sequence);
        self.current.append_and_sync(bytes)?;
        self.last += self.batch.record_count();
        self.batch.clear();
        Ok(())
    }

    fn delete_segments(&mut self, released: u64) -> Result<(), Failed> {
        while let Some(oldest) = self.older.front() {
            let successor = self.older.get(1).unwrap_or(&self.current.header);
            if successor.first_sequence > released {
                break;
            }
            let name = segment_name(oldest.number);
            self.older.pop_front();
            // The manifest comes first. Otherwise, the segment would look lost after a crash.
            self.update_manifest()?;
            self.directory.remove(&name)?;
            // Without a sync per deletion, a crash could leave a gap that looks like lost data.
            self.directory.sync()?;
        }
        Ok(())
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
        batch_size: usize,
    ) -> Result<Self, Failed> {
        let mut first_batch = Batch::default();
        let end = SECTOR + first_batch.size();
        // The file gets its final size now, so that later syncs need not update its length.
        let size = usual_segment_size(options, number).max(end + batch_size);
        let size = size.next_multiple_of(SECTOR);

        let header = Header { log_id: options.id, number, first_sequence, file_size: size as u64 };
        let mut bytes = header.encode().to_vec();
        bytes.extend(first_batch.encode(&header, SECTOR, first_sequence));
        bytes.extend([FILLER; SECTOR]);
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
        self.file.write_at(&vec![FILLER; target - self.filled_to], self.filled_to)?;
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
