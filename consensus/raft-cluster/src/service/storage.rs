//! Opens a node's data folder, which contains the log, the files `identity` and `applied`, and a
//! lock file.

use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::applied::AppliedFile;
use super::directory::{Directory, Edit};
use super::error::StartError;
use super::format::{Command, History, Trailer, decode_snapshot, encode_snapshot, serialize};
use super::options::Options;
use crate::disk::{Folder, OpenError};
use crate::error::Contradiction;
use crate::identity::{Identity, Record, how_to_replace};
use crate::log::Payload;
use crate::membership::Membership;
use crate::snapshot::Snapshot;
use crate::stored::{Save, Stored};
use crate::traits::Disk;
use crate::types::{HardState, Index, NodeId, Position};

const LOG: &str = "log";

pub(super) struct Storage {
    pub(super) guard: FolderGuard,
    pub(super) identity: Arc<Identity>,
    pub(super) applied: Arc<AppliedFile>,
    pub(super) disk: TrackedDisk,
    pub(super) stored: Stored,
}

/// Keeps other processes out of the folder. Dropping it saves the identity for the last time.
pub(super) struct FolderGuard {
    identity: Arc<Identity>,
    _lock: File,
}

impl Drop for FolderGuard {
    fn drop(&mut self) {
        // If this fails, the node forgets the last second of its peers' progress, as it would in a crash.
        let _ = self.identity.save();
    }
}

/// The log, which reports its progress to the identity, and keeps its committed entries.
pub(super) struct TrackedDisk {
    log: Folder,
    identity: Arc<Identity>,
    applied: Arc<AppliedFile>,
    on_write: Option<Box<dyn Fn(Duration) + Send>>,
}

impl Disk for TrackedDisk {
    fn write(&mut self, save: &Save) -> io::Result<()> {
        if let Some(snapshot) = &save.snapshot {
            self.check_history(snapshot)?;
        }
        let start = Instant::now();
        self.log.write(save)?;
        self.identity.set_progress(self.log.records_written());
        if let Some(on_write) = &self.on_write {
            on_write(start.elapsed());
        }
        Ok(())
    }

    fn prepare(&mut self, snapshot: &Snapshot) -> io::Result<bool> {
        self.log.prepare(snapshot)
    }
}

impl TrackedDisk {
    /// Fails if a snapshot would replace a committed entry that it was not made from. The rules
    /// cannot see that, because they know only the snapshot's last entry.
    fn check_history(&self, snapshot: &Snapshot) -> io::Result<()> {
        let committed = self.applied.last();
        let (trailer, _) = decode_snapshot(&snapshot.bytes);
        if committed.index <= snapshot.last.index && !trailer.history.contains(committed) {
            return Err(io::Error::other(Contradiction));
        }
        Ok(())
    }
}

impl Storage {
    pub(super) fn open(options: &mut Options) -> Result<Self, StartError> {
        let folder = &options.folder.clone();
        let lock = create_and_lock(folder).map_err(io_error(folder))?;
        let mut record = read_record(options)?;
        let applied = Arc::new(AppliedFile::open(folder).map_err(io_error(folder))?);
        let (log, stored) = if record.has_log {
            reopen_log(folder, &record, applied.last().index)?
        } else {
            create_log(options, &mut record)?
        };
        let identity = Identity::begin_run(folder, record, log.records_written());
        let identity = Arc::new(identity.map_err(io_error(folder))?);
        let on_write = options.on_disk_write.take();
        let disk = TrackedDisk {
            log,
            identity: Arc::clone(&identity),
            applied: Arc::clone(&applied),
            on_write,
        };
        let guard = FolderGuard { identity: Arc::clone(&identity), _lock: lock };
        Ok(Self { guard, identity, applied, disk, stored })
    }
}

fn create_and_lock(folder: &Path) -> io::Result<File> {
    fs::create_dir_all(folder)?;
    // A new folder is durable only once its parent has been synced.
    for parent in folder.canonicalize()?.ancestors().skip(1).flat_map(File::open) {
        // Some file systems, such as read-only ones, cannot sync a folder.
        let _ = parent.sync_all();
    }
    let lock = File::create(folder.join("lock"))?;
    match lock.try_lock() {
        Ok(()) => Ok(lock),
        Err(TryLockError::WouldBlock) => Err(io::Error::other("it is in use by another node")),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

/// Reads the identity file and checks it against the options, or makes a new record.
fn read_record(options: &Options) -> Result<Record, StartError> {
    let folder = &options.folder;
    let id = options.raft.id;
    let record = Record::read(folder).map_err(|error| match error.kind() {
        io::ErrorKind::InvalidData => data_lost(id, folder, &error.to_string()),
        _ => io_error(folder)(error),
    })?;
    let Some(record) = record else {
        if folder.join(LOG).exists() {
            return Err(data_lost(id, folder, "it has a log but no identity file"));
        }
        return Ok(Record::new(id));
    };
    let mismatch = if record.node != id {
        format!("belongs to node {}, not to node {id}", record.node)
    } else if record.has_log && options.initial_snapshot.is_some() {
        "is not empty; restore a snapshot into an empty folder, and only on the first start".into()
    } else if record.has_log && !options.founders.is_empty() && options.founders != record.founders
    {
        format!("was created with other founders: {:?}", record.founders)
    } else {
        return Ok(record);
    };
    Err(StartError::Options(format!("{} {mismatch}", folder.display())))
}

/// Creates the log, which is empty unless this node is a founder.
fn create_log(options: &mut Options, record: &mut Record) -> Result<(Folder, Stored), StartError> {
    let folder = &options.folder;
    record.write(folder).map_err(io_error(folder))?;
    let (mut log, mut stored) =
        Folder::open(folder.join(LOG), record.disk).map_err(log_error(folder))?;
    if !options.founders.is_empty() {
        let machine = options.initial_snapshot.take();
        record.founding_checksum = founding_checksum(&options.founders, machine.as_deref());
        let save = founding_save(&options.founders, machine);
        log.write(&save).map_err(io_error(folder))?;
        stored.apply(save);
    }
    record.founders.clone_from(&options.founders);
    record.found_if_complete(&BTreeMap::new());
    record.has_log = true;
    Ok((log, stored))
}

/// Returns the start of a founder's log: a snapshot that lists the founders, which is how nodes that
/// join later learn their addresses.
fn founding_save(founders: &BTreeMap<NodeId, String>, machine: Option<Vec<u8>>) -> Save {
    let last = Position { term: 1, index: 1 };
    let mut trailer = Trailer { directory: Directory::new(founders), history: History::default() };
    trailer.history.extend_to(last);
    let snapshot = Snapshot {
        last,
        members: Arc::new(Membership::new(founders.keys().copied())),
        bytes: encode_snapshot(&trailer, machine).into(),
    };
    let hard_state = Some(HardState { term: last.term, vote: None });
    Save { hard_state, snapshot: Some(snapshot), ..Save::default() }
}

/// Opens the existing log. A node that has lost any of it must not start.
fn reopen_log(
    folder: &Path,
    record: &Record,
    applied: Index,
) -> Result<(Folder, Stored), StartError> {
    let (log, mut stored) = match Folder::reopen(folder.join(LOG), record.disk) {
        Ok(opened) => opened,
        Err(error) if error.is_loss() => {
            return Err(data_lost(record.node, folder, &error.to_string()));
        }
        Err(error) => return Err(log_error(folder)(error)),
    };
    if stored.base() + (stored.entries.len() as Index) < applied {
        return Err(data_lost(record.node, folder, "its log lacks entries that it has applied"));
    }
    stored.commit = applied;
    Ok((log, stored))
}

/// Returns all addresses in the snapshot and the log, whether they are committed or not. After a
/// restart of all nodes, a new member's vote may be needed before its entry can be applied.
pub(super) fn addresses_in(stored: &Stored) -> BTreeMap<NodeId, String> {
    let mut addresses = BTreeMap::new();
    if let Some(snapshot) = &stored.snapshot {
        let (trailer, _) = decode_snapshot(&snapshot.bytes);
        addresses.extend(trailer.directory.addresses());
    }
    for entry in &stored.entries {
        if let Payload::Command(bytes) = &entry.payload
            && let (_, Command::Directory(Edit::Add { id, address })) = Command::decode(bytes)
        {
            addresses.insert(id, address);
        }
    }
    addresses
}

fn founding_checksum(founders: &BTreeMap<NodeId, String>, snapshot: Option<&[u8]>) -> u32 {
    crc32fast::hash(&serialize(&(founders, snapshot.map(crc32fast::hash))))
}

fn data_lost(node: NodeId, folder: &Path, problem: &str) -> StartError {
    let advice = how_to_replace(node);
    StartError::DataLost(format!("cannot use {}: {problem}; {advice}", folder.display()))
}

fn io_error(folder: &Path) -> impl Fn(io::Error) -> StartError {
    move |error| StartError::Io { folder: folder.to_owned(), error }
}

fn log_error(folder: &Path) -> impl Fn(OpenError) -> StartError {
    move |error| StartError::Log { folder: folder.to_owned(), error }
}
