//! Follows the real `fsync` calls of a test, to know what a power loss would leave of a directory.
//!
//! This module defines the C functions `fsync` and `fdatasync`. The linker prefers them to those of
//! the C library, so `File::sync_all` and `File::sync_data` end up here, and the code under test
//! runs unchanged. Syncing a file makes its contents durable, and syncing a directory makes its
//! entries durable. Nothing else does, so a missing sync shows as lost data.

use std::collections::HashMap;
use std::ffi::{OsString, c_int, c_long};
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use tempfile::TempDir;

use crate::files::Files;

/// The recordings of all tests that are running in this process.
static RECORDINGS: Mutex<Vec<Recording>> = Mutex::new(Vec::new());

/// A temporary directory in which every sync is recorded.
#[derive(Debug)]
pub struct Recorder {
    /// The canonical path, which is how Linux reports the paths of open files.
    path: PathBuf,
    _directory: TempDir,
}

/// Identifies a file or a directory, even after it has been renamed.
type Inode = u64;

#[derive(Default)]
struct Recording {
    root: PathBuf,
    /// The contents of each file at its last sync.
    contents: HashMap<Inode, Vec<u8>>,
    /// The entries of each directory at its last sync.
    entries: HashMap<Inode, Vec<(OsString, Inode)>>,
    /// Every file that has been seen is kept open, so that no other file can get its inode.
    open_files: HashMap<Inode, File>,
}

impl Recorder {
    /// Creates an empty directory, and starts recording.
    pub fn start() -> Self {
        let directory = Files::default().to_directory();
        let path = directory.path().canonicalize().unwrap();
        RECORDINGS.lock().unwrap().push(Recording { root: path.clone(), ..Recording::default() });
        Self { path, _directory: directory }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns only what has been synced, which is the least that a power loss would leave.
    pub fn durable(&self) -> Files {
        let recordings = RECORDINGS.lock().unwrap();
        recordings.iter().find(|recording| recording.root == self.path).unwrap().durable()
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        RECORDINGS.lock().unwrap().retain(|recording| recording.root != self.path);
    }
}

impl Recording {
    fn sync(&mut self, path: &Path) {
        let Some(inode) = self.inode(path) else { return };
        if path.is_dir() {
            let mut entries = Vec::new();
            for entry in fs::read_dir(path).unwrap().flatten() {
                let child = self.inode(&entry.path());
                entries.extend(child.map(|child| (entry.file_name(), child)));
            }
            self.entries.insert(inode, entries);
        } else {
            self.contents.insert(inode, fs::read(path).unwrap());
        }
    }

    fn durable(&self) -> Files {
        let mut files = Files::default();
        let mut pending = vec![(PathBuf::new(), fs::metadata(&self.root).unwrap().ino())];
        while let Some((path, inode)) = pending.pop() {
            if let Some(entries) = self.entries.get(&inode) {
                pending.extend(entries.iter().map(|(name, child)| (path.join(name), *child)));
            } else if let Some(bytes) = self.contents.get(&inode) {
                files.add(path, bytes.clone());
            }
        }
        files
    }

    /// Returns `None` if another thread has removed the file.
    fn inode(&mut self, path: &Path) -> Option<Inode> {
        let file = File::open(path).ok()?;
        let inode = file.metadata().unwrap().ino();
        self.open_files.insert(inode, file);
        Some(inode)
    }
}

// SAFETY: This has the signature and the behavior of the C function that it replaces.
#[expect(unsafe_code, reason = "it replaces a function of the C library")]
#[unsafe(no_mangle)]
extern "C" fn fsync(descriptor: c_int) -> c_int {
    record_and_sync(libc::SYS_fsync, descriptor)
}

// SAFETY: This has the signature and the behavior of the C function that it replaces.
#[expect(unsafe_code, reason = "it replaces a function of the C library")]
#[unsafe(no_mangle)]
extern "C" fn fdatasync(descriptor: c_int) -> c_int {
    record_and_sync(libc::SYS_fdatasync, descriptor)
}

#[expect(unsafe_code, reason = "the C library's own function has been replaced")]
fn record_and_sync(system_call: c_long, descriptor: c_int) -> c_int {
    if let Ok(path) = fs::read_link(format!("/proc/self/fd/{descriptor}")) {
        let mut recordings = RECORDINGS.lock().unwrap();
        let recording = recordings.iter_mut().find(|recording| path.starts_with(&recording.root));
        if let Some(recording) = recording {
            recording.sync(&path);
        }
    }
    // SAFETY: Both system calls take only a file descriptor, and access no memory of this process.
    unsafe { libc::syscall(system_call, descriptor) as c_int }
}
