//! The file `applied`, which holds the position of the last entry that the node has applied.
//!
//! Raft does not need to remember that. But a node that knows which of its entries are committed
//! can refuse to let a leader overwrite them, which only a leader that has lost data would try.
//!
//! An old or missing position is harmless, so the file is never synced. It survives a crash of the
//! process, and after a power loss it is as old as the operating system's last writeback.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, Write as _};
use std::path::Path;

use borsh::from_slice;
use parking_lot::Mutex;

use super::format::serialize;
use crate::types::Position;

pub(super) struct AppliedFile(Mutex<State>);

struct State {
    file: File,
    last: Position,
}

impl AppliedFile {
    pub(super) fn open(folder: &Path) -> io::Result<Self> {
        let path = folder.join("applied");
        let mut file =
            File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        let last = match from_slice::<(Position, u32)>(&bytes) {
            Ok((last, stored)) if stored == checksum(last) => last,
            _ => Position::default(),
        };
        Ok(Self(Mutex::new(State { file, last })))
    }

    pub(super) fn last(&self) -> Position {
        self.0.lock().last
    }

    /// Records that an entry has been applied. After a restart, that need not be for the first time.
    pub(super) fn advance_to(&self, last: Position) {
        let State { file, last: known } = &mut *self.0.lock();
        if last > *known {
            *known = last;
            // A disk that fails stops the node through its log.
            let _ =
                file.rewind().and_then(|()| file.write_all(&serialize(&(last, checksum(last)))));
        }
    }
}

fn checksum(position: Position) -> u32 {
    crc32fast::hash(&serialize(&position))
}
