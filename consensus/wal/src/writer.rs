//! Writes the segments of an open log. Each commit is one write and one fsync; after an error nothing is
//! written any more.

use std::collections::VecDeque;

use super::disk::{File, Folder};
use super::error::Failed;
use super::format::{Batch, Header, Record, SECTOR, VERSION};
use super::wal::{Counts, Options};

pub(crate) struct Writer {
    pub(crate) folder: Folder,
    pub(crate) options: Options,
    pub(crate) carried: Carried,
    /// The one that is written is the last.
    pub(crate) segments: VecDeque<Header>,
    pub(crate) file: File,
    /// Where the next batch goes. Only zeros stand from here on.
    pub(crate) end: usize,
    /// Up to here the segment has its place on the disk.
    pub(crate) placed: usize,
    pub(crate) counts: Counts,
    pub(crate) batch: Batch,
}

/// The last carried record of each kind, the oldest first; each body begins with its sequence.
pub(crate) type Carried = Vec<(u8, Vec<u8>)>;

/// The file that holds the number of the newest segment (8 bytes) and the format version (4 bytes).
/// Without it, a log that has lost its newest segments would look complete.
pub(crate) const NEWEST: &str = "newest";

/// The size of the first segment. Each further one is twice as large, up to what the options say: a log in
/// which little is written takes little.
const FIRST: u64 = 64 << 10;

/// A segment gets its place on the disk in steps of so many bytes, so that nobody waits for all of it.
const STEP: usize = 256 << 10;

impl Writer {
    /// Makes the batch safe, and sometimes removes a segment that holds nothing from `released` on.
    pub(crate) fn commit(&mut self, released: u64) -> Result<(), Failed> {
        let (is_idle, segments) = (self.batch.is_empty(), self.segments.len());
        if !is_idle {
            self.write()?;
        }
        // That takes longer than a commit, for which others wait. But there must not be more and more of them.
        let is_due =
            is_idle || self.segments.len() > segments || self.counts.syncs.is_multiple_of(8);
        if is_due && self.segments.get(1).is_some_and(|second| second.first <= released) {
            self.folder.remove(&name_of(self.segments[0].number))?;
            // Each for itself: one that is missing in the middle looks like a loss.
            self.folder.sync()?;
            self.segments.pop_front();
        }
        Ok(())
    }

    /// Ends the log with an empty batch, which says that all before is safe: then damage to the last records
    /// is not taken for a torn end.
    pub(crate) fn seal(&mut self) -> Result<(), Failed> {
        self.write()
    }

    fn write(&mut self) -> Result<(), Failed> {
        let next = self.counts.durable + 1;
        let mut header = self.segments[self.segments.len() - 1];
        if self.end + self.batch.size() > header.size as usize {
            let (folder, options, room) = (&self.folder, &self.options, self.batch.size());
            (header, self.file, self.end) =
                create(folder, options, header.number + 1, next, &self.carried, room)?;
            self.placed = self.end;
            self.segments.push_back(header);
        }
        for record in self.batch.records() {
            self.counts.durable += 1;
            carry(&mut self.carried, self.counts.durable, &record);
        }
        let bytes = self.batch.encode(&header, self.end, next);
        let end = self.end + bytes.len();
        if end <= self.placed {
            self.file.write_at(bytes, self.end)?;
        } else {
            // Zeros ahead: then most writes take no new blocks, which an fsync would have to save too.
            self.placed = (end + STEP).min(header.size as usize);
            let zeros = vec![0; self.placed - end];
            self.file.write_at(&[bytes, &zeros].concat(), self.end)?;
        }
        self.file.sync()?;
        self.end = end;
        self.counts.syncs += 1;
        self.batch.clear();
        Ok(())
    }
}

pub(crate) fn carry(carried: &mut Carried, sequence: u64, record: &Record<'_>) {
    if record.is_carried {
        carried.retain(|(kind, _)| *kind != record.kind);
        carried.push((record.kind, [&sequence.to_le_bytes(), record.body].concat()));
    }
}

pub(crate) fn name_of(segment: u64) -> String {
    format!("{segment:020}.wal")
}

/// Makes a segment with room for a batch of this size. All before is safe. Returns where the batch goes, too.
pub(crate) fn create(
    folder: &Folder,
    options: &Options,
    number: u64,
    first: u64,
    carried: &Carried,
    room: usize,
) -> Result<(Header, File, usize), Failed> {
    let mut batch = Batch::default();
    for (kind, body) in carried {
        batch.push(&Record::carried(*kind, body));
    }
    let end = SECTOR + batch.size();
    // It has its full size at once, so that a write changes no length. At least half is for new records, or each
    // would get a segment of its own where the carried ones are large.
    let whole =
        options.segment_bytes.clamp(4 << 10, 1 << 30).min(FIRST << (number - 1).min(14)) as usize;
    let size = whole.max(end + room.max(whole / 2)).next_multiple_of(SECTOR);
    let header = Header { log: options.id, number, first, size: size as u64 };
    let mut bytes = header.encode().to_vec();
    bytes.extend(batch.encode(&header, SECTOR, first));
    let file = publish(folder, &name_of(number), &bytes, size)?;
    note_newest(folder, number)?;
    Ok((header, file, end))
}

/// When this returns, records may be written to the segment.
pub(crate) fn note_newest(folder: &Folder, number: u64) -> Result<(), Failed> {
    let bytes = [&number.to_le_bytes()[..], &VERSION.to_le_bytes()].concat();
    publish(folder, NEWEST, &bytes, bytes.len()).map(drop)
}

/// Makes a file of this size that is whole whenever it has its name. Behind the bytes stand zeros.
fn publish(folder: &Folder, name: &str, bytes: &[u8], size: usize) -> Result<File, Failed> {
    let mut file = folder.create("next.new")?;
    file.write_at(bytes, 0)?;
    if size > bytes.len() {
        file.write_at(&[0], size - 1)?;
    }
    file.sync()?;
    folder.rename("next.new", name)?;
    folder.sync()?;
    Ok(file)
}
