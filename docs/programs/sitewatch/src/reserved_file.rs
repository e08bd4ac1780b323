//! A small document that can be replaced atomically, even when the disk is full.
//!
//! Writing a new file and renaming it needs free space, and so does a database. This instead
//! allocates two files in advance and overwrites them in turn. A crash can damage only the copy
//! that was being written, which its checksum reveals, and the other is then used.
//!
//! A copy is one line, `CHECKSUM FORMAT REVISION DOCUMENT`, followed by padding.

use std::fs::{File, TryLockError};
use std::io::{self, Read as _, Seek as _, Write as _};

use anyhow::{bail, ensure};

const FORMAT: &str = "1";

#[derive(Debug)]
pub(crate) struct ReservedFile {
    /// Even revisions go to the first copy, and odd ones to the second.
    copies: [File; 2],
    revision: usize,
}

impl ReservedFile {
    /// Opens `NAME.0` and `NAME.1`, and returns the latest document if there is one.
    pub(crate) fn open(name: &str, reserve: usize) -> anyhow::Result<(Self, Option<String>)> {
        let copies = [lock(&format!("{name}.0"))?, lock(&format!("{name}.1"))?];
        let mut revision = 0;
        let mut latest = None;
        let mut damaged = 0;
        for mut copy in &copies {
            let mut bytes = Vec::new();
            copy.read_to_end(&mut bytes)?;
            // On a full disk this fails, and the space that is already reserved has to do.
            let _ = copy.write_all(&vec![b'\n'; reserve.saturating_sub(bytes.len())]);

            let text = String::from_utf8_lossy(&bytes);
            let Some(line) = text.lines().next().filter(|line| !line.is_empty()) else { continue };
            let Some(content) = verify(line) else {
                damaged += 1;
                continue;
            };
            let (format, content) = content.split_once(' ').unwrap_or_default();
            ensure!(format == FORMAT, "it has format {format}, but this version reads {FORMAT}");
            let (number, document) = content.split_once(' ').unwrap_or_default();
            let number = number.parse()?;
            if number > revision {
                revision = number;
                latest = Some(document.to_owned());
            }
        }
        ensure!(damaged < 2, "both copies are damaged; delete them to start without their alerts");
        Ok((Self { copies, revision }, latest))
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

fn lock(path: &str) -> anyhow::Result<File> {
    let file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => bail!("another sitewatch is using it"),
        Err(TryLockError::Error(error)) => Err(error.into()),
    }
}

/// Returns what follows the checksum, if it matches.
fn verify(line: &str) -> Option<&str> {
    let (checksum, content) = line.split_once(' ')?;
    let checksum = u32::from_str_radix(checksum, 16).ok()?;
    (checksum == crc32fast::hash(content.as_bytes())).then_some(content)
}
