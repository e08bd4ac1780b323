//! A simulated disk that replaces `src/disk.rs`, and tracks which data is durable.
//!
//! Each unsynced sector and each unsynced change to the directory may or may not survive a crash,
//! independently of the others.
//!
//! A test creates a [`Disk`], opens a log on it, injects a [`Fault`], and then asks for the states
//! that a crash could leave. The log itself sees only [`Directory`] and [`File`], which have the
//! same methods as their real counterparts.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::mem;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::error::{Failed, OpenError};
use super::format::{Entry, SECTOR};
use super::options::Options;
use super::recover::Recovery;
use super::wal::Wal;

/// With more unsynced changes than this, only some of their subsets are tried.
const MAX_EXHAUSTIVE_CHANGES: usize = 9;
const PSEUDORANDOM_SUBSETS: usize = 32;
const LOG_ID: u64 = 7;

/// A handle to a disk. Clones refer to the same disk.
#[derive(Clone, Default)]
pub(crate) struct Disk(Arc<Mutex<State>>);

/// Maps a file's name to its index in [`State::files`].
type Names = BTreeMap<String, usize>;

#[derive(Clone, Default)]
struct State {
    files: Vec<Contents>,
    names: Names,
    durable_names: Names,
    unsynced_names: Vec<NameChange>,
    /// The system calls since the last [`Disk::inject`].
    calls: Vec<&'static str>,
    fault: Option<Fault>,
    is_locked: bool,
}

/// Links a name to a file, or removes it.
#[derive(Clone)]
struct NameChange {
    name: String,
    file: Option<usize>,
}

#[derive(Clone, Default)]
struct Contents {
    /// What a read returns.
    cached: Vec<u8>,
    /// What is certain to survive a power loss.
    durable: Vec<u8>,
    /// The sectors that have been written since the last sync.
    dirty_sectors: BTreeSet<usize>,
}

/// A fault at the system call with the index `at_call`, counted from the last [`Disk::inject`].
#[derive(Clone, Copy)]
pub(crate) enum Fault {
    /// The power fails during this call, so all later calls fail too.
    PowerLoss { at_call: usize },
    /// Only this call fails.
    Error { at_call: usize, kind: ErrorKind },
    /// This call panics.
    Panic { at_call: usize },
}

thread_local! {
    /// The disk that [`Directory::open`] uses.
    static CURRENT_DISK: RefCell<Disk> = RefCell::default();
}

impl Disk {
    /// Opens a log with segments that hold only a few records.
    pub(crate) fn open(&self, replay: impl FnMut(Entry<'_>)) -> Result<(Wal, Recovery), OpenError> {
        CURRENT_DISK.set(self.clone());
        Wal::open("log", &Options { segment_bytes: 4096, ..Options::new(LOG_ID) }, replay)
    }

    /// Gives a test direct access to the files, without a log.
    pub(crate) fn directory(&self) -> Directory {
        Directory { disk: self.clone() }
    }

    /// Schedules a fault. The next system call has index 0.
    pub(crate) fn inject(&self, fault: Fault) {
        let mut state = self.state();
        state.fault = Some(fault);
        state.calls.clear();
    }

    pub(crate) fn calls(&self) -> Vec<&'static str> {
        self.state().calls.clone()
    }

    pub(crate) fn file_names(&self) -> Vec<String> {
        self.state().names.keys().cloned().collect()
    }

    /// Returns whether these bytes are durable in any file.
    pub(crate) fn is_durable(&self, bytes: &[u8]) -> bool {
        let contains = |file: &Contents| file.durable.windows(bytes.len()).any(|run| run == bytes);
        self.state().files.iter().any(contains)
    }

    /// Changes a file without the log's knowledge.
    pub(crate) fn edit(&self, name: &str, edit: impl FnOnce(&mut Vec<u8>)) {
        let state = &mut *self.state();
        let file = &mut state.files[state.names[name]];
        edit(&mut file.cached);
        file.durable.clone_from(&file.cached);
    }

    /// Returns a copy of the disk as a new process would find it, with the page cache intact.
    pub(crate) fn after_restart(&self) -> Self {
        let state =
            State { fault: None, is_locked: false, calls: Vec::new(), ..self.state().clone() };
        Self(Arc::new(Mutex::new(state)))
    }

    /// Returns a copy of the disk after a power loss. `survives` selects unsynced changes by index.
    pub(crate) fn after_crash(&self, survives: impl Fn(usize) -> bool) -> Self {
        let disk = self.after_restart();
        disk.state().crash(survives);
        disk
    }

    /// Returns the states that a power loss could leave.
    ///
    /// If there are too many, it returns every prefix and suffix of the unsynced changes, every single
    /// change, every set that lacks a single change, and some pseudorandom sets.
    pub(crate) fn possible_crashes(&self) -> Vec<Self> {
        let changes = self.state().unsynced_changes();
        if changes <= MAX_EXHAUSTIVE_CHANGES {
            // Each bit of a number says whether the change with that index survives.
            let subsets = 0..1 << changes;
            return subsets.map(|bits| self.after_crash(|index| bits >> index & 1 == 1)).collect();
        }

        let mut disks = Vec::new();
        for pivot in 0..=changes {
            disks.push(self.after_crash(|index| index < pivot));
            disks.push(self.after_crash(|index| index >= pivot));
            disks.push(self.after_crash(|index| index == pivot));
            disks.push(self.after_crash(|index| index != pivot));
        }
        for seed in 0..PSEUDORANDOM_SUBSETS {
            // A multiplicative hash decides which changes survive, so every run tries the same sets.
            let hash = |index: usize| (seed * 31 + index).wrapping_mul(0x9e37_79b9) >> 13;
            disks.push(self.after_crash(|index| hash(index) & 1 == 1));
        }
        disks
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Performs a system call, unless the injected fault affects it.
    fn call<R>(
        &self,
        call: &'static str,
        path: &str,
        action: impl FnOnce(&mut State) -> R,
    ) -> Result<R, Failed> {
        let mut state = self.state();
        let index = state.calls.len();
        state.calls.push(call);
        let kind = match state.fault {
            Some(Fault::PowerLoss { at_call }) if at_call <= index => {
                // The interrupted call may take effect, but nothing becomes durable.
                if at_call == index && !call.starts_with("sync") {
                    action(&mut state);
                }
                ErrorKind::Other
            }
            Some(Fault::Error { at_call, kind }) if at_call == index => {
                // As on Linux, a failed fsync marks the data as clean and leaves it in the cache.
                if call == "sync" {
                    for file in &mut state.files {
                        file.dirty_sectors.clear();
                    }
                }
                kind
            }
            Some(Fault::Panic { at_call }) if at_call == index => panic!("an injected panic"),
            _ => return Ok(action(&mut state)),
        };
        Err(Failed::new(call, Path::new(path), &kind.into()))
    }
}

impl State {
    fn set_name(&mut self, name: &str, file: Option<usize>) {
        let change = NameChange { name: name.to_owned(), file };
        change.apply(&mut self.names);
        self.unsynced_names.push(change);
    }

    fn unsynced_changes(&self) -> usize {
        let sectors: usize = self.files.iter().map(|file| file.dirty_sectors.len()).sum();
        self.unsynced_names.len() + sectors
    }

    /// Keeps the unsynced changes that `survives` selects. Names are numbered first, then sectors.
    fn crash(&mut self, survives: impl Fn(usize) -> bool) {
        let mut index = 0;
        for change in mem::take(&mut self.unsynced_names) {
            if survives(index) {
                change.apply(&mut self.durable_names);
            }
            index += 1;
        }
        self.names.clone_from(&self.durable_names);

        for file in &mut self.files {
            for sector in mem::take(&mut file.dirty_sectors) {
                if survives(index) {
                    file.persist(sector);
                }
                index += 1;
            }
            file.cached.clone_from(&file.durable);
        }
    }
}

impl NameChange {
    fn apply(&self, names: &mut Names) {
        match self.file {
            Some(file) => names.insert(self.name.clone(), file),
            None => names.remove(&self.name),
        };
    }
}

impl Contents {
    fn persist(&mut self, sector: usize) {
        let start = sector * SECTOR;
        let end = (start + SECTOR).min(self.cached.len());
        self.durable.resize(self.durable.len().max(end), 0);
        self.durable[start..end].copy_from_slice(&self.cached[start..end]);
    }
}

/// The only directory of a disk.
pub(crate) struct Directory {
    disk: Disk,
}

pub(crate) struct File {
    disk: Disk,
    /// The file's index in [`State::files`].
    index: usize,
}

impl Directory {
    pub(crate) fn open(path: &Path) -> Result<Self, OpenError> {
        let disk = CURRENT_DISK.with_borrow(Disk::clone);
        let was_locked =
            disk.call("open", "log", |state| mem::replace(&mut state.is_locked, true))?;
        if was_locked {
            return Err(OpenError::InUse(path.to_owned()));
        }
        Ok(Self { disk })
    }

    pub(crate) fn list(&self) -> Result<Vec<String>, Failed> {
        self.disk.call("list", "log", |state| state.names.keys().cloned().collect())
    }

    pub(crate) fn read(&self, name: &str) -> Result<Vec<u8>, Failed> {
        self.disk.call("read", name, |state| state.files[state.names[name]].cached.clone())
    }

    pub(crate) fn create(&self, name: &str) -> Result<File, Failed> {
        let index = self.disk.call("create", name, |state| {
            let index = state.files.len();
            state.files.push(Contents::default());
            state.set_name(name, Some(index));
            index
        })?;
        Ok(File { disk: self.disk.clone(), index })
    }

    pub(crate) fn open_file(&self, name: &str) -> Result<File, Failed> {
        let index = self.disk.call("open file", name, |state| state.names[name])?;
        Ok(File { disk: self.disk.clone(), index })
    }

    pub(crate) fn rename(&self, from: &str, to: &str) -> Result<(), Failed> {
        self.disk.call("rename", to, |state| {
            let file = state.names[from];
            state.set_name(from, None);
            state.set_name(to, Some(file));
        })
    }

    pub(crate) fn remove(&self, name: &str) -> Result<(), Failed> {
        self.disk.call("remove", name, |state| state.set_name(name, None))
    }

    pub(crate) fn sync(&self) -> Result<(), Failed> {
        self.disk.call("sync directory", "log", |state| {
            state.unsynced_names.clear();
            state.durable_names.clone_from(&state.names);
        })
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        self.disk.state().is_locked = false;
    }
}

impl File {
    pub(crate) fn write_at(&mut self, bytes: &[u8], offset: usize) -> Result<(), Failed> {
        self.disk.call("write", "a file", |state| {
            let file = &mut state.files[self.index];
            let end = offset + bytes.len();
            file.cached.resize(file.cached.len().max(end), 0);
            file.cached[offset..end].copy_from_slice(bytes);
            file.dirty_sectors.extend(offset / SECTOR..end.div_ceil(SECTOR));
        })
    }

    pub(crate) fn sync(&mut self) -> Result<(), Failed> {
        self.disk.call("sync", "a file", |state| {
            let file = &mut state.files[self.index];
            for sector in mem::take(&mut file.dirty_sectors) {
                file.persist(sector);
            }
        })
    }
}
