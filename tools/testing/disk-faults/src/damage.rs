//! Applies every kind of damage to every file of a directory, one at a time.

use std::path::Path;

use crate::files::Files;

const SECTOR: usize = 512;
const BLOCK: usize = 4096;
/// Headers are within this many bytes from the start of a sector.
const HEADER_BYTES: usize = 48;
/// At each end of a file's data, this many sectors have a bit flipped in every byte of the header.
/// The sectors between them get one flipped bit each.
const OUTER_SECTORS: usize = 3;

/// The states that a program may recover from a damaged directory.
#[derive(Debug)]
pub struct Expected<T> {
    /// The state with everything that was acknowledged.
    pub complete: T,
    /// After a crash, a damaged last write can look like a torn one. The program may then recover
    /// this state, but must report that. After a clean shutdown, pass `None`.
    pub without_last_write: Option<T>,
}

/// What a program has recovered from a directory.
#[derive(Debug)]
pub struct Opened<T> {
    pub state: T,
    pub has_reported_torn_write: bool,
}

#[derive(Debug, Clone, Copy)]
enum Damage {
    Delete,
    Truncate { length: usize },
    Zero { offset: usize, length: usize },
    FlipBit { offset: usize },
}

/// Calls `open` on many copies of `files`, in each of which one file is deleted, is truncated, has a
/// block of zeros, or has a flipped bit. `open` returns `None` if the program refuses the directory.
///
/// # Panics
///
/// If the program recovers a state that is not expected, or changes a directory that it refuses.
pub fn check_every_damage<T: PartialEq>(
    files: &Files,
    expected: &Expected<T>,
    open: impl Fn(&Path) -> Option<Opened<T>>,
) {
    let intact = open(files.to_directory().path()).expect("the intact files were refused");
    assert!(intact.state == expected.complete, "the intact files lack data");
    assert!(!intact.has_reported_torn_write, "the intact files were reported as torn");

    let mut failures = Vec::new();
    for (path, bytes) in &files.0 {
        for damage in damages(bytes) {
            let damaged = damage.apply(files, path);
            let directory = damaged.to_directory();
            let failure = match open(directory.path()) {
                Some(opened) if expected.allows(&opened) => continue,
                Some(_) => "acknowledged data was lost",
                None if Files::read(directory.path()) == damaged => continue,
                None => "the files were refused, but also changed",
            };
            failures.push(format!("{damage:?} in {}: {failure}", path.display()));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

impl<T: PartialEq> Expected<T> {
    fn allows(&self, opened: &Opened<T>) -> bool {
        let lacks_only_last_write = self.without_last_write.as_ref() == Some(&opened.state);
        opened.state == self.complete || (lacks_only_last_write && opened.has_reported_torn_write)
    }
}

impl Damage {
    fn apply(self, files: &Files, path: &Path) -> Files {
        let mut files = files.clone();
        let mut bytes = files.0.remove(path).unwrap();
        match self {
            Self::Delete => return files,
            Self::Truncate { length } => bytes.truncate(length),
            Self::Zero { offset, length } => {
                let end = bytes.len().min(offset + length);
                bytes[offset..end].fill(0);
            }
            Self::FlipBit { offset } => bytes[offset] ^= 1 << (offset % 8),
        }
        files.add(path.to_owned(), bytes);
        files
    }
}

fn damages(bytes: &[u8]) -> Vec<Damage> {
    let mut damages = vec![Damage::Delete];
    for length in [0, 8, 12, SECTOR, bytes.len() / 2, bytes.len() - 1] {
        damages.push(Damage::Truncate { length });
    }

    let sectors = distinct_sectors(bytes);
    for (index, &start) in sectors.iter().enumerate() {
        damages.push(Damage::Zero { offset: start, length: SECTOR });
        if start.is_multiple_of(BLOCK) {
            damages.push(Damage::Zero { offset: start, length: BLOCK });
        }

        let is_outer = index < OUTER_SECTORS || index + OUTER_SECTORS >= sectors.len();
        let header = start..bytes.len().min(start + HEADER_BYTES);
        for offset in header {
            if is_outer || offset - start == index % HEADER_BYTES {
                damages.push(Damage::FlipBit { offset });
            }
        }
    }
    damages
}

/// Returns the offsets of the sectors that differ from the one before. That skips most free space.
fn distinct_sectors(bytes: &[u8]) -> Vec<usize> {
    let mut offsets = Vec::new();
    let mut previous = None;
    for (index, sector) in bytes.chunks(SECTOR).enumerate() {
        if previous != Some(sector) {
            offsets.push(index * SECTOR);
        }
        previous = Some(sector);
    }
    offsets
}
