//! A copy of a directory in memory.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use tempfile::TempDir;

/// The relative path and the contents of each file in a directory and its subdirectories.
///
/// Empty files, such as lock files, are left out.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Files(pub(crate) BTreeMap<PathBuf, Vec<u8>>);

impl Files {
    /// Reads a directory. If a program is using it, this is what killing the program would leave.
    pub fn read(directory: &Path) -> Self {
        let mut files = Self::default();
        files.add_directory(directory, Path::new(""));
        files
    }

    /// Writes the files to a new temporary directory.
    pub fn to_directory(&self) -> TempDir {
        // Tests open thousands of these, so they are kept in memory if possible.
        let directory = TempDir::new_in("/dev/shm").or_else(|_| TempDir::new()).unwrap();
        for (name, bytes) in &self.0 {
            let path = directory.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, bytes).unwrap();
        }
        directory
    }

    pub(crate) fn add(&mut self, path: PathBuf, bytes: Vec<u8>) {
        if !bytes.is_empty() {
            self.0.insert(path, bytes);
        }
    }

    fn add_directory(&mut self, root: &Path, directory: &Path) {
        for entry in fs::read_dir(root.join(directory)).unwrap().flatten() {
            let path = directory.join(entry.file_name());
            if entry.path().is_dir() {
                self.add_directory(root, &path);
            } else {
                // Another thread may have removed the file in the meantime.
                self.add(path, fs::read(entry.path()).unwrap_or_default());
            }
        }
    }
}

/// Shows the size of each file instead of its contents.
impl fmt::Debug for Files {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.0.iter().map(|(path, bytes)| (path, bytes.len()))).finish()
    }
}
