//! Files that appear completely or not at all.
//!
//! A file is written under a temporary name, synced, and then renamed. Its final name contains the
//! hash of its content, so writing it a second time changes nothing.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use sha2::{Digest as _, Sha256};
use tempfile::NamedTempFile;

const TEMPORARY_PREFIX: &str = ".new-";

/// A file that is being written. Dropping it deletes it.
pub(crate) struct NewFile {
    folder: PathBuf,
    file: NamedTempFile,
    hasher: Sha256,
    length: usize,
}

impl NewFile {
    pub(crate) fn create(folder: &Path) -> io::Result<Self> {
        let file = tempfile::Builder::new()
            .prefix(TEMPORARY_PREFIX)
            .permissions(Permissions::from_mode(0o644))
            .tempfile_in(folder)?;
        Ok(Self { folder: folder.to_owned(), file, hasher: Sha256::new(), length: 0 })
    }

    pub(crate) fn length(&self) -> usize {
        self.length
    }

    /// Returns the hash of what has been written so far.
    pub(crate) fn hash(&self) -> String {
        short_hash(self.hasher.clone())
    }

    /// Gives the file its name. Once this returns, the file survives a power failure.
    pub(crate) fn persist(self, name: &str) -> io::Result<()> {
        self.file.as_file().sync_all()?;
        self.file.persist(self.folder.join(name))?;
        File::open(&self.folder)?.sync_all()
    }
}

impl Write for NewFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.file.as_file().write(bytes)?;
        self.hasher.update(&bytes[..written]);
        self.length += written;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// Creates a folder for [`NewFile`]s, or deletes the unfinished ones that a crash has left in it.
pub(crate) fn prepare_folder(folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with(TEMPORARY_PREFIX) {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

pub(crate) async fn remove_if_present(file: &Path) -> io::Result<()> {
    match tokio::fs::remove_file(file).await {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

/// Returns 128 bits of a hash in hexadecimal, which is enough to rule out accidental collisions.
pub(crate) fn short_hash(hasher: Sha256) -> String {
    let hash = hasher.finalize();
    let first_half = hash.first_chunk().expect("the hash has 32 bytes");
    format!("{:032x}", u128::from_be_bytes(*first_half))
}
