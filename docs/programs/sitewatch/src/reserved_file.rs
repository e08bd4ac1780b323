//! A small document that can be replaced atomically, even when the disk is full.
//!
//! Writing a new file and renaming it needs free space, and so does a database. This instead
//! allocates two files in advance and overwrites them in turn. A crash can damage only the copy
//! that was being written, which its checksum reveals, and the other is then used.
//!
//! A copy is one line, `CHECKSUM FORMAT REVISION DOCUMENT`, followed by padding.

use std::cmp::max_by_key;
use std::fs::{File, TryLockError};
use std::io::{self, Read as _, Seek as _, Write as _};

use anyhow::{Context as _, bail, ensure};

const FORMAT: &str = "1";

#[derive(Debug)]
pub(crate) struct ReservedFile {
    /// Even revisions go to the first copy, and odd ones to the second.
    copies: [File; 2],
    /// The number of documents written so far.
    revision: usize,
}

/// What one of the two copies holds.
enum Contents {
    NeverWritten,
    Damaged,
    Intact(Saved),
}

struct Saved {
    revision: usize,
    document: String,
}

impl ReservedFile {
    /// Opens `NAME.0` and `NAME.1`, and returns the latest document if there is one.
    ///
    /// Each of the two files is padded to `reserve` bytes.
    pub(crate) fn open(name: &str, reserve: usize) -> anyhow::Result<(Self, Option<String>)> {
        let copies = [lock(&format!("{name}.0"))?, lock(&format!("{name}.1"))?];
        let first = read_and_pad(&copies[0], reserve)?;
        let second = read_and_pad(&copies[1], reserve)?;

        let latest = match (first, second) {
            (Contents::Intact(first), Contents::Intact(second)) => {
                max_by_key(first, second, |saved| saved.revision)
            }
            (Contents::Intact(saved), _) | (_, Contents::Intact(saved)) => saved,
            (Contents::Damaged, Contents::Damaged) => {
                bail!("both copies are damaged; delete them to start without their contents")
            }
            // No write has completed yet, although a crash may have interrupted the first.
            _ => return Ok((Self { copies, revision: 0 }, None)),
        };
        Ok((Self { copies, revision: latest.revision }, Some(latest.document)))
    }

    /// Replaces the document, which must be a single line. Blocks until it is on disk.
    pub(crate) fn write(&mut self, document: &str) -> io::Result<()> {
        let revision = self.revision + 1;
        let content = format!("{FORMAT} {revision} {document}");
        let line = format!("{:08x} {content}\n", crc32fast::hash(content.as_bytes()));
        let copy = &mut self.copies[revision % 2];
        copy.rewind()?;
        copy.write_all(line.as_bytes())?;
        copy.sync_data()?;
        // After a failure, the next write goes to the same copy and leaves the good one alone.
        self.revision = revision;
        Ok(())
    }
}

/// Opens or creates a file, and keeps other processes from using it.
fn lock(path: &str) -> anyhow::Result<File> {
    let file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => bail!("another sitewatch is using it"),
        Err(TryLockError::Error(error)) => Err(error.into()),
    }
}

/// Reads a copy, and then extends it to `reserve` bytes.
fn read_and_pad(mut copy: &File, reserve: usize) -> anyhow::Result<Contents> {
    let mut bytes = Vec::new();
    copy.read_to_end(&mut bytes)?;
    // On a full disk this fails, and the space that is already reserved has to do.
    let _ = copy.write_all(&vec![b'\n'; reserve.saturating_sub(bytes.len())]);

    match String::from_utf8_lossy(&bytes).lines().next() {
        None | Some("") => Ok(Contents::NeverWritten),
        Some(line) => parse(line),
    }
}

/// Fails if the checksum is correct but the format is unknown, which no crash can cause.
fn parse(line: &str) -> anyhow::Result<Contents> {
    let Some(content) = verify(line) else { return Ok(Contents::Damaged) };
    let (format, rest) = content.split_once(' ').context("it has no revision")?;
    ensure!(format == FORMAT, "it has format {format}, but this version reads {FORMAT}");
    let (revision, document) = rest.split_once(' ').context("it has no document")?;
    Ok(Contents::Intact(Saved { revision: revision.parse()?, document: document.to_owned() }))
}

/// Returns what follows the checksum, if it matches.
fn verify(line: &str) -> Option<&str> {
    let (checksum, content) = line.split_once(' ')?;
    let checksum = u32::from_str_radix(checksum, 16).ok()?;
    (checksum == crc32fast::hash(content.as_bytes())).then_some(content)
}
