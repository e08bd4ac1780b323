//! Reads the state out of a stopped node's folder, which is the way out of a lost quorum.

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::Path;

use super::error::StartError;
use super::format::{Command, decode_snapshot};
use crate::disk::Folder;
use crate::identity::Record;
use crate::log::Payload;
use crate::stored::Stored;
use crate::traits::Machine;
use crate::types::{Index, Position};

/// Applies the snapshot and the whole log of a stopped node to `machine`, and returns the position
/// of the last entry. `machine` must be in its initial state, and `skip_commands` must be
/// [those of the cluster](super::Options::skip_commands).
///
/// Use it when a majority of the nodes is lost for good: found a new cluster with the machine's
/// snapshot as [`Options::initial_snapshot`](super::Options::initial_snapshot). If several folders
/// are left, choose the one with the greatest position, as an election would. Commands that only the
/// lost nodes had received are missing, even if they were acknowledged.
///
/// A stopped node cannot tell which of its last entries were committed, and leaving them out could
/// lose acknowledged commands. They are all applied, so the result may include commands whose
/// callers got an error.
///
/// `folder` is only read. Opening a log writes to it, so the log is first copied to `scratch`, which
/// must be an empty folder.
///
/// # Errors
///
/// If the folder is in use, holds no node's data or is damaged, or there is an I/O error.
pub fn export<M: Machine>(
    folder: &Path,
    scratch: &Path,
    skip_commands: &BTreeSet<Index>,
    machine: &mut M,
) -> Result<Position, StartError> {
    let io_error = |error| StartError::Io { folder: folder.to_owned(), error };
    let _lock = lock(folder).map_err(io_error)?;
    let record = Record::read(folder).map_err(io_error)?;
    let record = record.ok_or_else(|| io_error(io::Error::other("it holds no node's data")))?;
    copy_files(&folder.join("log"), scratch).map_err(io_error)?;
    let (_, stored) = Folder::reopen(scratch, record.disk)
        .map_err(|error| StartError::Log { folder: folder.to_owned(), error })?;
    Ok(replay(&stored, skip_commands, machine))
}

/// Keeps a node from starting in the folder. If the lock file is missing, no node is running there.
fn lock(folder: &Path) -> io::Result<Option<File>> {
    let file = match File::open(folder.join("lock")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        other => other?,
    };
    match file.try_lock_shared() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => Err(io::Error::other("it is in use; stop its node first")),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

/// Copies only the contents, so that the copies can be written even if the originals cannot.
fn copy_files(from: &Path, to: &Path) -> io::Result<()> {
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let mut original = File::open(entry.path())?;
        let mut copy = File::create_new(to.join(entry.file_name()))?;
        io::copy(&mut original, &mut copy)?;
    }
    Ok(())
}

/// Applies the snapshot and the user's commands. The members are left out, because the new cluster
/// has its own.
fn replay(
    stored: &Stored,
    skip_commands: &BTreeSet<Index>,
    machine: &mut impl Machine,
) -> Position {
    let mut last = Position::default();
    if let Some(snapshot) = &stored.snapshot {
        last = snapshot.last;
        if let (_, Some(state)) = decode_snapshot(&snapshot.bytes) {
            machine.restore(state);
        }
    }
    for entry in &stored.entries {
        last = Position { term: entry.term, index: last.index + 1 };
        if let Payload::Command(bytes) = &entry.payload
            && let (_, Command::User(command)) = Command::decode(bytes)
            && !skip_commands.contains(&last.index)
        {
            machine.apply(last.index, command);
        }
    }
    machine.applied_through(last);
    last
}
