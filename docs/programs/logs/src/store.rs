//! The store: a write-ahead log of recent lines, and compressed blocks of older ones.
//!
//! A batch of lines and the positions up to which their files were read are one record of the
//! log, so a crash keeps both or neither. That is why no line is lost or stored twice.
//!
//! When enough lines have collected, they are written to blocks, and then a checkpoint record says
//! so. Blocks without their checkpoint are deleted on recovery, because the log still has the
//! lines.
//!
//! A source with many lines gets blocks of its own, and is called their owner. A full store evicts
//! from the owner that takes the most space, so a source that floods it evicts only its own lines.

use std::collections::{BTreeMap, HashMap};
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use borsh::{BorshDeserialize, BorshSerialize};
use parking_lot::{Mutex, RwLock, RwLockReadGuard};
use wal::{OpenError, Options, Wal};

use crate::block::Block;
use crate::entry::{Entry, Line};
use crate::position::Position;

/// The contents of the file `format`. It covers the blocks and the records of the log.
const FORMAT: &str = "logs store, version 2\n";
/// "logs" in ASCII.
const WAL_ID: u64 = 0x6c6f_6773;
const WAL: Options =
    Options { segment_bytes: 1 << 20, max_record: 64 << 20, ..Options::new(WAL_ID) };
/// All records of the log have this kind, because their encoding tells them apart.
const RECORD_KIND: u8 = 1;
/// Roughly how many bytes a chunk takes besides its entries and its position's head.
const CHUNK_OVERHEAD: usize = 32;
/// Recent lines are moved to blocks when they reach this size.
const RECENT_SIZE: usize = 4 << 20;
/// A source with this much of the recent lines gets its own block.
const OWN_BLOCK_SIZE: usize = RECENT_SIZE / 16;

#[derive(Debug)]
pub(crate) struct Store {
    folder: PathBuf,
    max_size: u64,
    /// Held for every change, including its disk writes. Searches never take it.
    writer: Mutex<Writer>,
    contents: RwLock<Contents>,
}

#[derive(Debug, Default)]
struct Writer {
    /// `None` after an error, when only recovery can tell what reached the disk.
    wal: Option<Wal>,
    /// The first line number of a batch whose write returned an error. The batch may have reached
    /// the disk nevertheless.
    in_doubt: Option<u64>,
}

#[derive(Debug, Default)]
pub(crate) struct Contents {
    /// The oldest first.
    pub(crate) blocks: Vec<Arc<Block>>,
    /// The lines that are not in a block yet, ordered by number.
    pub(crate) recent: Vec<Line>,
    recent_size: usize,
    pub(crate) last_number: u64,
    progress: Progress,
    is_recovered: bool,
}

/// How far the sources have been read.
#[derive(Clone, Debug, Default, BorshSerialize, BorshDeserialize)]
pub(crate) struct Progress {
    pub(crate) files: BTreeMap<u64, Position>,
    /// The timestamp of the last message from systemd's journal, in microseconds.
    pub(crate) journal: Option<u64>,
}

/// Entries from one source, stored atomically with the progress that they represent.
#[derive(Clone, Debug, Default, BorshSerialize, BorshDeserialize)]
pub(crate) struct Chunk {
    pub(crate) entries: Vec<Entry>,
    pub(crate) update: Option<Update>,
}

/// A change to the [`Progress`].
#[derive(Clone, Debug, BorshSerialize, BorshDeserialize)]
pub(crate) enum Update {
    File(Position),
    ForgetFile(u64),
    Journal(u64),
}

#[derive(BorshSerialize, BorshDeserialize)]
enum Record {
    Batch {
        first_number: u64,
        chunks: Vec<Chunk>,
    },
    /// All lines up to this number are in blocks.
    Checkpoint {
        last_number: u64,
        progress: Progress,
    },
}

impl Store {
    /// Opens or creates a store.
    ///
    /// If the disk is full, the store opens for searching only, and [`Store::append`] finishes the
    /// recovery once there is space.
    pub(crate) fn open(folder: &Path, max_size: u64) -> anyhow::Result<Self> {
        prepare_folder(folder)?;
        let writer = Mutex::default();
        let store =
            Self { folder: folder.to_owned(), max_size, writer, contents: RwLock::default() };
        match store.recover() {
            Ok(wal) => store.writer.lock().wal = Some(wal),
            // A disk operation failed, probably for lack of space. `append` retries the recovery.
            Err(error) if matches!(error.downcast_ref(), Some(OpenError::Failed(_))) => {}
            Err(error) => return Err(error),
        }
        Ok(store)
    }

    /// Stores a batch, and returns once it is durable.
    ///
    /// After an error, call this again with the same batch. It is stored only once.
    pub(crate) fn append(&self, chunks: &[Chunk]) -> anyhow::Result<()> {
        let mut writer = self.writer.lock();
        // The log is put back only on success, so any error makes the next call recover first.
        let wal = match writer.wal.take() {
            Some(wal) => wal,
            None => self.recover()?,
        };
        let first_number = self.contents().last_number + 1;
        // If recovery has found the lines of the failed attempt, they must not be written again.
        let in_doubt = writer.in_doubt.take();
        let is_stored = in_doubt.is_some_and(|number| number < first_number);
        if !is_stored {
            if self.contents().recent_size >= RECENT_SIZE {
                self.move_recent_to_blocks(&wal)?;
                self.evict()?;
            }
            let record = Record::Batch { first_number, chunks: chunks.to_vec() };
            writer.in_doubt = Some(first_number);
            write_durably(&wal, &record)?;
            writer.in_doubt = None;
            self.contents.write().apply(record);
        }
        writer.wal = Some(wal);
        Ok(())
    }

    /// Deletes the oldest block if it is older than `max_age`.
    ///
    /// Deleting only one per call limits the damage if the clock jumps ahead for a while.
    pub(crate) fn expire_one(&self, max_age: Duration) -> io::Result<()> {
        let _writer = self.writer.lock();
        let age = self.contents().blocks.first().and_then(|block| block.written.elapsed().ok());
        if age.is_some_and(|age| age > max_age) { self.delete_block(0) } else { Ok(()) }
    }

    pub(crate) fn contents(&self) -> RwLockReadGuard<'_, Contents> {
        self.contents.read()
    }

    /// Where the sources resume, or `None` while recovery is waiting for disk space.
    pub(crate) fn progress(&self) -> Option<Progress> {
        let contents = self.contents();
        contents.is_recovered.then(|| contents.progress.clone())
    }

    /// Whether nothing has ever been stored.
    pub(crate) fn is_new(&self) -> bool {
        let contents = self.contents();
        contents.last_number == 0 && contents.progress.files.is_empty()
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Replaces the contents with what is on the disk.
    fn recover(&self) -> anyhow::Result<Wal> {
        let mut records = Vec::new();
        // Opening the log also locks it, which keeps a second process out of the folder.
        let opened = Wal::open(self.folder.join("wal"), &WAL, |entry| {
            records.push(borsh::from_slice::<Record>(entry.body));
        });
        let mut contents = Contents { is_recovered: opened.is_ok(), ..Contents::default() };
        for record in records {
            contents.apply(record?);
        }
        let first_recent = contents.recent.first().map(|line| line.number);
        for block in Block::list(&self.folder)? {
            // A block whose lines are still in the log was written without its checkpoint.
            let has_checkpoint = first_recent.is_none_or(|first| block.header.first_number < first);
            if has_checkpoint {
                contents.last_number = contents.last_number.max(block.header.last_number);
                contents.blocks.push(Arc::new(block));
            } else if opened.is_ok() {
                fs::remove_file(&block.path)?;
            }
        }
        // Publish the new contents. After a failed recovery they may be incomplete, so they are
        // used for searching only if no earlier recovery has succeeded.
        if opened.is_ok() || !self.contents().is_recovered {
            *self.contents.write() = contents;
        }
        Ok(opened?.0)
    }

    /// Writes the blocks and then their checkpoint, after which the log can drop the lines.
    fn move_recent_to_blocks(&self, wal: &Wal) -> anyhow::Result<()> {
        // Holding the read lock while writing the blocks delays no search. Only a waiting writer
        // could do that, and every writer first needs `self.writer`, which the caller holds.
        let contents = self.contents();
        let mut blocks = Vec::new();
        for (owner, lines) in by_owner(&contents.recent) {
            blocks.push(Arc::new(Block::write(&self.folder, owner, &lines)?));
        }
        blocks.sort_by_key(|block| block.header.first_number);
        File::open(&self.folder)?.sync_all()?;
        let progress = contents.progress.clone();
        let checkpoint = Record::Checkpoint { last_number: contents.last_number, progress };
        drop(contents);
        let sequence = write_durably(wal, &checkpoint)?;

        let mut contents = self.contents.write();
        contents.apply(checkpoint);
        contents.blocks.extend(blocks);
        drop(contents);
        Ok(wal.release(sequence)?)
    }

    /// Deletes blocks until the rest fit into the maximum size.
    fn evict(&self) -> io::Result<()> {
        loop {
            let victim = self.contents().next_to_evict(self.max_size);
            let Some(index) = victim else { return Ok(()) };
            self.delete_block(index)?;
        }
    }

    fn delete_block(&self, index: usize) -> io::Result<()> {
        let block = self.contents.write().blocks.remove(index);
        match fs::remove_file(&block.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result,
        }
    }
}

impl Contents {
    pub(crate) fn line_count(&self) -> u64 {
        self.blocks.iter().map(|block| block.header.count).sum::<u64>() + self.recent.len() as u64
    }

    pub(crate) fn size(&self) -> u64 {
        self.blocks.iter().map(|block| block.size).sum::<u64>() + self.recent_size as u64
    }

    fn apply(&mut self, record: Record) {
        match record {
            Record::Batch { first_number, chunks } => {
                self.last_number = first_number - 1;
                for chunk in chunks {
                    self.add(chunk);
                }
            }
            Record::Checkpoint { last_number, progress } => {
                self.recent.clear();
                self.recent_size = 0;
                self.last_number = last_number;
                self.progress = progress;
            }
        }
    }

    fn add(&mut self, chunk: Chunk) {
        self.recent_size += chunk.size();
        for entry in chunk.entries {
            self.last_number += 1;
            self.recent.push(Line { number: self.last_number, entry });
        }
        match chunk.update {
            Some(Update::File(position)) => {
                self.progress.files.insert(position.id, position);
            }
            Some(Update::ForgetFile(id)) => {
                self.progress.files.remove(&id);
            }
            Some(Update::Journal(time)) => self.progress.journal = Some(time),
            None => {}
        }
    }

    /// If the blocks are too large, the index of the oldest block of the largest owner.
    fn next_to_evict(&self, max_size: u64) -> Option<usize> {
        let mut sizes: HashMap<_, u64> = HashMap::new();
        for block in &self.blocks {
            *sizes.entry(&block.header.owner).or_default() += block.size;
        }
        if sizes.values().sum::<u64>() <= max_size {
            return None;
        }
        let (largest, _) = sizes.into_iter().max_by_key(|(_, size)| *size)?;
        self.blocks.iter().position(|block| block.header.owner == *largest)
    }
}

impl Chunk {
    /// Roughly how many bytes the chunk takes in the log.
    pub(crate) fn size(&self) -> usize {
        let head_size = match &self.update {
            Some(Update::File(position)) => position.head.len(),
            _ => 0,
        };
        self.entries.iter().map(Entry::size).sum::<usize>() + head_size + CHUNK_OVERHEAD
    }
}

/// Appends a record to the log and syncs it. Returns its sequence number.
fn write_durably(wal: &Wal, record: &Record) -> anyhow::Result<u64> {
    Ok(wal.force(&[wal::Record::new(RECORD_KIND, &borsh::to_vec(record)?)])?)
}

/// Groups lines into blocks: one for each large source, and one without an owner for the rest.
fn by_owner(lines: &[Line]) -> HashMap<Option<Arc<str>>, Vec<&Line>> {
    let runs = || lines.chunk_by(|line, next| line.entry.source == next.entry.source);
    let mut sizes: HashMap<&str, usize> = HashMap::new();
    for run in runs() {
        let size: usize = run.iter().map(|line| line.entry.size()).sum();
        *sizes.entry(&run[0].entry.source).or_default() += size;
    }
    let mut groups: HashMap<_, Vec<_>> = HashMap::new();
    for run in runs() {
        let source = &run[0].entry.source;
        let owner = (sizes[&**source] >= OWN_BLOCK_SIZE).then(|| Arc::clone(source));
        groups.entry(owner).or_default().extend(run);
    }
    groups
}

/// Checks the format of an existing store, or turns an empty folder into a new one.
fn prepare_folder(folder: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(folder)?;
    let marker = folder.join("format");
    match fs::read_to_string(&marker) {
        Ok(format) if format == FORMAT => {}
        Ok(format) if !format.is_empty() => {
            bail!("it is a \"{}\", but this program needs a \"{}\"", format.trim(), FORMAT.trim());
        }
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error.into()),
        // The marker is missing, or a crash has left it empty.
        _ => {
            ensure_unused(folder)?;
            fs::write(&marker, FORMAT)?;
            File::open(&marker)?.sync_all()?;
        }
    }
    // The lines may come from files that only root can read.
    fs::set_permissions(folder, Permissions::from_mode(0o700)).context("cannot make it private")
}

fn ensure_unused(folder: &Path) -> anyhow::Result<()> {
    for item in fs::read_dir(folder)? {
        let name = item?.file_name();
        ensure!(
            name == "format" || name == "lost+found",
            "it holds other files or an older store; set `store` to an empty folder"
        );
    }
    Ok(())
}
