//! Opens a node's data folder, which contains the identity file, the log and a lock file.

use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::directory::{Directory, Edit};
use super::error::StartError;
use super::format::{Command, encode_snapshot, serialize};
use super::options::Options;
use crate::disk::{Folder, OpenError};
use crate::identity::{Identity, Record, Repair};
use crate::log::Payload;
use crate::membership::Membership;
use crate::snapshot::Snapshot;
use crate::stored::{Save, Stored};
use crate::traits::Disk;
use crate::types::{HardState, NodeId, Position};

const LOG: &str = "log";

pub(super) struct Storage {
    /// Keeps other processes out of the folder until it is dropped.
    pub(super) lock: File,
    pub(super) identity: Arc<Identity>,
    pub(super) disk: TrackedDisk,
    pub(super) stored: Stored,
}

/// The log, which reports its progress to the identity.
pub(super) struct TrackedDisk {
    log: Folder,
    identity: Arc<Identity>,
    on_write: Option<Box<dyn Fn(Duration) + Send>>,
}

impl Disk for TrackedDisk {
    fn write(&mut self, save: &Save) -> io::Result<()> {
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

impl Storage {
    pub(super) fn open(options: &mut Options) -> Result<Self, StartError> {
        let folder = &options.folder.clone();
        let lock = create_and_lock(folder).map_err(io_error(folder))?;
        let mut record = read_record(options)?;
        let (log, stored) = if record.has_log {
            reopen_log(options, &mut record)?
        } else {
            create_log(options, &mut record)?
        };
        record.addresses.extend(addresses_in_log(&stored));
        let identity = Identity::begin_run(folder, record, log.records_written());
        let identity = Arc::new(identity.map_err(io_error(folder))?);
        let on_write = options.on_disk_write.take();
        let disk = TrackedDisk { log, identity: Arc::clone(&identity), on_write };
        Ok(Self { lock, identity, disk, stored })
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
    let Some(record) = Record::read(folder).map_err(io_error(folder))? else {
        if folder.join(LOG).exists() {
            return Err(data_lost(id, folder, "it has a log but no identity file"));
        }
        return Ok(Record::new(id));
    };
    if let Some(refusal) = record.refusal {
        return Err(StartError::DataLost(refusal));
    }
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
        record.cluster = cluster_id(&options.founders, machine.as_deref());
        let save = founding_save(&options.founders, machine);
        log.write(&save).map_err(io_error(folder))?;
        stored.apply(save);
    }
    record.founders.clone_from(&options.founders);
    record.addresses.clone_from(&options.founders);
    record.has_log = true;
    Ok((log, stored))
}

/// Returns the start of a founder's log: a snapshot that lists the founders, which is how nodes that
/// join later learn their addresses.
fn founding_save(founders: &BTreeMap<NodeId, String>, machine: Option<Vec<u8>>) -> Save {
    let last = Position { term: 1, index: 1 };
    let snapshot = Snapshot {
        last,
        members: Arc::new(Membership::new(founders.keys().copied())),
        bytes: encode_snapshot(&Directory::new(founders), machine).into(),
    };
    let hard_state = Some(HardState { term: last.term, vote: None });
    Save { hard_state, snapshot: Some(snapshot), ..Save::default() }
}

/// Opens the existing log, or begins a repair if it is damaged.
fn reopen_log(options: &Options, record: &mut Record) -> Result<(Folder, Stored), StartError> {
    let folder = &options.folder;
    let can_repair = options.repair && record.addresses.len() > 1;
    match Folder::reopen(folder.join(LOG), record.disk) {
        Ok(opened) => Ok(opened),
        Err(error) if error.is_damage() && can_repair => {
            tracing::warn!(node = record.node, %error, "the log is damaged; leaving and rejoining");
            begin_repair(folder, record)
        }
        Err(error) if error.is_loss() => Err(data_lost(record.node, folder, &error.to_string())),
        Err(error) => Err(log_error(folder)(error)),
    }
}

/// Replaces a damaged log with an empty one. The repair is recorded first, so that a crash cannot
/// leave an empty log that counts as intact.
fn begin_repair(folder: &Path, record: &mut Record) -> Result<(Folder, Stored), StartError> {
    record.repair = Some(Repair::Leave);
    record.forget_runs();
    record.write(folder).map_err(io_error(folder))?;

    let path = folder.join(LOG);
    if path.exists() {
        let damaged = folder.join("log.damaged");
        // There may be one from an earlier repair.
        let _ = fs::remove_dir_all(&damaged);
        fs::rename(&path, damaged).map_err(io_error(folder))?;
    }
    Folder::open(&path, record.disk).map_err(log_error(folder))
}

/// Returns the addresses that the log adds, whether they are committed or not. After a restart of
/// all nodes, a new member's vote may be needed before anything can be applied.
fn addresses_in_log(stored: &Stored) -> BTreeMap<NodeId, String> {
    let mut addresses = BTreeMap::new();
    for entry in &stored.entries {
        if let Payload::Command(bytes) = &entry.payload
            && let (_, Command::Directory(Edit::Add { id, address })) = Command::decode(bytes)
        {
            addresses.insert(id, address);
        }
    }
    addresses
}

/// All founders compute the same ID, unless their lists or snapshots differ.
fn cluster_id(founders: &BTreeMap<NodeId, String>, snapshot: Option<&[u8]>) -> u64 {
    let high = u64::from(crc32fast::hash(&serialize(founders)));
    let low = u64::from(snapshot.map_or(0, crc32fast::hash));
    (high << 32 | low).max(1)
}

fn data_lost(node: NodeId, folder: &Path, problem: &str) -> StartError {
    StartError::DataLost(format!(
        "cannot use {}: {problem}; remove node {node} from the cluster, and add a node with a new \
         ID and an empty folder",
        folder.display()
    ))
}

fn io_error(folder: &Path) -> impl Fn(io::Error) -> StartError {
    move |error| StartError::Io { folder: folder.to_owned(), error }
}

fn log_error(folder: &Path) -> impl Fn(OpenError) -> StartError {
    move |error| StartError::Log { folder: folder.to_owned(), error }
}
