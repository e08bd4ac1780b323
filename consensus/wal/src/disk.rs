//! All access to the file system. The tests replace this module with a simulated disk.

use std::fs;
use std::io::{self, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};

use super::error::{Failed, OpenError};

/// The directory of one log, locked against other users.
pub(crate) struct Directory {
    path: PathBuf,
    /// The operating system releases this lock even if the process is killed.
    lock: fs::File,
}

pub(crate) struct File {
    path: PathBuf,
    file: fs::File,
}

impl Directory {
    /// Creates the directory if necessary, and locks it.
    pub(crate) fn open(path: &Path) -> Result<Self, OpenError> {
        create_durably(path).map_err(cannot("open", path))?;
        let lock = fs::File::create(path.join("lock")).map_err(cannot("open", path))?;
        let path = path.canonicalize().map_err(cannot("open", path))?;
        match lock.try_lock() {
            Ok(()) => Ok(Self { path, lock }),
            Err(fs::TryLockError::WouldBlock) => Err(OpenError::InUse(path)),
            Err(fs::TryLockError::Error(error)) => Err(Failed::new("lock", &path, &error).into()),
        }
    }

    /// Returns the names of all files.
    pub(crate) fn list(&self) -> Result<Vec<String>, Failed> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.path).map_err(cannot("list", &self.path))? {
            let entry = entry.map_err(cannot("list", &self.path))?;
            names.push(entry.file_name().display().to_string());
        }
        Ok(names)
    }

    pub(crate) fn read(&self, name: &str) -> Result<Vec<u8>, Failed> {
        let path = self.path.join(name);
        fs::read(&path).map_err(cannot("read", &path))
    }

    /// Creates an empty file, or truncates an existing one.
    pub(crate) fn create(&self, name: &str) -> Result<File, Failed> {
        let path = self.path.join(name);
        let file = fs::File::create(&path).map_err(cannot("create", &path))?;
        Ok(File { path, file })
    }

    pub(crate) fn open_file(&self, name: &str) -> Result<File, Failed> {
        let path = self.path.join(name);
        let file = fs::File::options().write(true).open(&path).map_err(cannot("open", &path))?;
        Ok(File { path, file })
    }

    pub(crate) fn rename(&self, from: &str, to: &str) -> Result<(), Failed> {
        let path = self.path.join(to);
        fs::rename(self.path.join(from), &path).map_err(cannot("create", &path))
    }

    pub(crate) fn remove(&self, name: &str) -> Result<(), Failed> {
        let path = self.path.join(name);
        fs::remove_file(&path).map_err(cannot("remove", &path))
    }

    /// Makes the names of the files durable, but not their contents.
    pub(crate) fn sync(&self) -> Result<(), Failed> {
        sync_directory(&self.path).map_err(cannot("sync", &self.path))
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        // Closing the file is not enough: a child process that is just starting has a copy of it.
        let _ = self.lock.unlock();
    }
}

impl File {
    pub(crate) fn write_at(&mut self, bytes: &[u8], offset: usize) -> Result<(), Failed> {
        self.file.seek(SeekFrom::Start(offset as u64)).map_err(cannot("write to", &self.path))?;
        self.file.write_all(bytes).map_err(cannot("write to", &self.path))
    }

    /// Makes the file's contents and length durable.
    pub(crate) fn sync(&mut self) -> Result<(), Failed> {
        self.file.sync_data().map_err(cannot("sync", &self.path))
    }
}

/// Returns a function that adds the action and the path to an I/O error.
fn cannot(action: &str, path: &Path) -> impl FnOnce(io::Error) -> Failed {
    |error| Failed::new(action, path, &error)
}

/// Like `fs::create_dir_all`, but syncs the parent of each directory that it creates.
fn create_durably(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    let parent = path.parent().filter(|parent| *parent != Path::new(""));
    if let Some(parent) = parent {
        create_durably(parent)?;
    }
    let created = fs::create_dir(path);
    // An error does not matter if another process has created the directory in the meantime.
    if !path.is_dir() {
        created?;
    }
    sync_directory(parent.unwrap_or(Path::new(".")))
}

fn sync_directory(path: &Path) -> io::Result<()> {
    // Other systems cannot open a directory as a file, so they are trusted to keep its entries.
    if cfg!(unix) { fs::File::open(path)?.sync_all() } else { Ok(()) }
}
