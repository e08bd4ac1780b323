//! A block is an immutable file of compressed lines.
//!
//! It has three sections, each preceded by its length and checksum: a header, a Bloom filter of
//! the words, and the lines. A search stops after the first section that rules the block out.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use borsh::{BorshDeserialize, BorshSerialize};

use crate::entry::{Entry, Line};
use crate::level::Level;
use crate::query::Query;
use crate::words::Filter;

const EXTENSION: &str = "block";
const COMPRESSION_LEVEL: i32 = 1;
/// The permissions of a block, whose lines may come from files that only root can read.
const OWNER_ONLY: u32 = 0o600;
/// The file system allocates space in multiples of this size.
const ALLOCATION_UNIT: u64 = 4096;
/// The most that is reserved for a section before reading it, since its length may be damaged.
const MAX_PREALLOCATION: u64 = 4 << 20;

/// What is kept in memory about a block.
#[derive(Debug)]
pub(crate) struct Block {
    pub(crate) path: PathBuf,
    pub(crate) header: Header,
    /// The space that the file takes on disk.
    pub(crate) size: u64,
    pub(crate) written: SystemTime,
}

/// A summary of the lines, with which a search can skip a block without opening its file.
#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub(crate) struct Header {
    /// The source of all lines, or `None` if the block is shared by sources with few lines.
    pub(crate) owner: Option<Arc<str>>,
    pub(crate) count: u64,
    /// The store numbers all lines in the order of their arrival.
    pub(crate) first_number: u64,
    pub(crate) last_number: u64,
    /// Timestamps can be out of order, so these need not belong to the first and the last line.
    pub(crate) earliest: i64,
    pub(crate) latest: i64,
}

/// The lines of a block, stored column by column because similar values compress better together.
///
/// Numbers and times are stored as the difference from the previous line, which is usually small.
#[derive(Default, BorshSerialize, BorshDeserialize)]
struct Columns {
    number_deltas: Vec<u64>,
    time_deltas: Vec<i64>,
    levels: Vec<Level>,
    sources: Vec<Arc<str>>,
    texts: Vec<String>,
}

/// Precedes each section in the file.
#[derive(BorshSerialize, BorshDeserialize)]
struct SectionPrefix {
    length: u64,
    checksum: u32,
}

impl Block {
    /// Writes and syncs a block. `lines` is not empty, and is ordered by number.
    pub(crate) fn write(
        folder: &Path,
        owner: Option<Arc<str>>,
        lines: &[&Line],
    ) -> io::Result<Self> {
        let header = Header::summarize(owner, lines);
        let columns = Columns::new(lines);
        let encoded = borsh::to_vec(&columns)?;
        let filter = Filter::new(columns.searchable_texts(), encoded.len());

        let path = folder.join(format!("{}.{EXTENSION}", header.first_number));
        let mut file = File::options().write(true).create_new(true).mode(OWNER_ONLY).open(&path)?;
        write_section(&mut file, &borsh::to_vec(&header)?)?;
        write_section(&mut file, &borsh::to_vec(&filter)?)?;
        write_section(&mut file, &zstd::bulk::compress(&encoded, COMPRESSION_LEVEL)?)?;
        file.sync_all()?;
        Self::new(path, header)
    }

    /// Reads the headers of all blocks in a folder, and returns the oldest first.
    pub(crate) fn list(folder: &Path) -> io::Result<Vec<Self>> {
        let mut blocks = Vec::new();
        for item in fs::read_dir(folder)? {
            let path = item?.path();
            let Some(first_number) = number_in_name(&path) else { continue };
            let header = read_header(&path).unwrap_or_else(|_| Header::unreadable(first_number));
            blocks.push(Self::new(path, header)?);
        }
        blocks.sort_by_key(|block| block.header.first_number);
        Ok(blocks)
    }

    /// Returns all lines, or none if the filter shows that none matches the query.
    pub(crate) fn read(&self, query: &Query) -> io::Result<Vec<Line>> {
        let mut file = File::open(&self.path)?;
        let _header = read_section(&mut file)?;
        let filter = borsh::from_slice(&read_section(&mut file)?)?;
        if !query.may_match(&filter) {
            return Ok(Vec::new());
        }
        let compressed = read_section(&mut file)?;
        let encoded = zstd::decode_all(compressed.as_slice())?;
        let columns: Columns = borsh::from_slice(&encoded)?;
        Ok(columns.into_lines())
    }

    fn new(path: PathBuf, header: Header) -> io::Result<Self> {
        let metadata = fs::metadata(&path)?;
        let size = metadata.len().next_multiple_of(ALLOCATION_UNIT);
        Ok(Self { path, header, size, written: metadata.modified()? })
    }
}

impl Header {
    fn summarize(owner: Option<Arc<str>>, lines: &[&Line]) -> Self {
        let times = || lines.iter().map(|line| line.entry.time);
        Self {
            owner,
            count: lines.len() as u64,
            first_number: lines[0].number,
            last_number: lines[lines.len() - 1].number,
            earliest: times().min().unwrap_or_default(),
            latest: times().max().unwrap_or_default(),
        }
    }

    /// Replaces a damaged header. It covers all times, so that every search tries the block and
    /// reports the damage.
    fn unreadable(first_number: u64) -> Self {
        Self {
            owner: None,
            count: 0,
            first_number,
            last_number: first_number,
            earliest: i64::MIN,
            latest: i64::MAX,
        }
    }
}

impl Columns {
    fn new(lines: &[&Line]) -> Self {
        let mut columns = Self::default();
        let mut previous_number = 0;
        let mut previous_time = 0;
        for Line { number, entry } in lines {
            columns.number_deltas.push(number - previous_number);
            columns.time_deltas.push(entry.time.wrapping_sub(previous_time));
            columns.levels.push(entry.level);
            columns.sources.push(Arc::clone(&entry.source));
            columns.texts.push(entry.text.clone());
            previous_number = *number;
            previous_time = entry.time;
        }
        columns
    }

    /// Returns the sources and the texts. Consecutive lines from one source yield it only once.
    fn searchable_texts(&self) -> impl Iterator<Item = &str> {
        let sources = self.sources.chunk_by(PartialEq::eq).map(|run| &*run[0]);
        let texts = self.texts.iter().map(String::as_str);
        sources.chain(texts)
    }

    fn into_lines(self) -> Vec<Line> {
        let mut lines = Vec::with_capacity(self.texts.len());
        let mut number = 0;
        let mut time: i64 = 0;
        for (index, (source, text)) in self.sources.into_iter().zip(self.texts).enumerate() {
            number += self.number_deltas[index];
            time = time.wrapping_add(self.time_deltas[index]);
            let entry = Entry { time, level: self.levels[index], source, text };
            lines.push(Line { number, entry });
        }
        lines
    }
}

/// Parses a file name such as `42.block`. Returns `None` if the file is not a block.
fn number_in_name(path: &Path) -> Option<u64> {
    if path.extension()? != EXTENSION {
        return None;
    }
    path.file_stem()?.to_str()?.parse().ok()
}

fn read_header(path: &Path) -> io::Result<Header> {
    let mut file = File::open(path)?;
    borsh::from_slice(&read_section(&mut file)?)
}

fn write_section(file: &mut File, bytes: &[u8]) -> io::Result<()> {
    let prefix = SectionPrefix { length: bytes.len() as u64, checksum: crc32fast::hash(bytes) };
    file.write_all(&borsh::to_vec(&prefix)?)?;
    file.write_all(bytes)
}

fn read_section(file: &mut File) -> io::Result<Vec<u8>> {
    let SectionPrefix { length, checksum } = SectionPrefix::deserialize_reader(file)?;
    let mut bytes = Vec::with_capacity(length.min(MAX_PREALLOCATION) as usize);
    file.take(length).read_to_end(&mut bytes)?;
    if crc32fast::hash(&bytes) != checksum {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "wrong checksum"));
    }
    Ok(bytes)
}
