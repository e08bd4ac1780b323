//! Folders whose files appear completely or not at all, and which only their owner can read.
//!
//! A file is written under a temporary name, synced, and then renamed.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use axum::body::Bytes;
use tempfile::NamedTempFile;
use tokio::task::spawn_blocking;

const TEMPORARY_PREFIX: &str = ".new-";

#[derive(Clone)]
pub(crate) struct Folder {
    path: PathBuf,
}

impl Folder {
    /// Creates the folder if it is missing.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        DirBuilder::new().recursive(true).mode(0o700).create(path)?;
        Ok(Self { path: path.to_owned() })
    }

    /// Opens a folder inside this one, and deletes the temporary files that a crash has left there.
    pub(crate) fn subfolder(&self, name: &str) -> io::Result<Self> {
        let folder = Self::open(&self.path.join(name))?;
        self.sync()?;
        for entry in fs::read_dir(&folder.path)? {
            let entry = entry?;
            if entry.file_name().to_string_lossy().starts_with(TEMPORARY_PREFIX) {
                fs::remove_file(entry.path())?;
            }
        }
        Ok(folder)
    }

    /// Returns the names of the complete files, in ascending order.
    pub(crate) fn names(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.path)? {
            names.push(entry?.file_name().to_string_lossy().into_owned());
        }
        names.retain(|name| !name.starts_with(TEMPORARY_PREFIX));
        names.sort_unstable();
        Ok(names)
    }

    /// Creates or replaces a file. Once this returns, the file survives a power failure.
    pub(crate) async fn write(&self, name: &str, content: Bytes) -> io::Result<()> {
        let folder = self.clone();
        let path = self.path.join(name);
        let write = spawn_blocking(move || {
            // A temporary file has the mode 0600, and keeps it when it is renamed.
            let mut file = NamedTempFile::with_prefix_in(TEMPORARY_PREFIX, &folder.path)?;
            file.write_all(&content)?;
            file.as_file().sync_all()?;
            file.persist(path)?;
            folder.sync()
        });
        write.await?
    }

    /// Returns `None` if there is no such file.
    pub(crate) async fn read(&self, name: &str) -> io::Result<Option<Bytes>> {
        match tokio::fs::read(self.path.join(name)).await {
            Ok(content) => Ok(Some(content.into())),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub(crate) async fn contains(&self, name: &str) -> io::Result<bool> {
        tokio::fs::try_exists(self.path.join(name)).await
    }

    /// Makes the list of the folder's files durable.
    fn sync(&self) -> io::Result<()> {
        File::open(&self.path)?.sync_all()
    }
}
