//! Lists the files to follow.
//!
//! Symbolic links are followed. A file or folder is visited once however many names it has, which
//! also ends a cycle of links.
//!
//! Rotation renames `app.log` to something like `app.log.1`. In a followed folder, that file is
//! found like any other. But a file that was named on its own, or the target of a link, is renamed
//! in a folder that is not followed, so its rotated versions are looked for there.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::tail::FileId;

/// The longest chain of links that Linux resolves.
const MAX_LINKS: usize = 40;

pub(crate) struct Finder {
    paths: Vec<PathBuf>,
    /// The store's folder is skipped, or the program would collect its own output.
    store: FileId,
}

/// The result of one scan.
#[derive(Default)]
pub(crate) struct Scan {
    pub(crate) files: Vec<Found>,
    /// The paths that could not be examined.
    pub(crate) errors: Vec<(PathBuf, io::Error)>,
    visited: HashSet<FileId>,
}

pub(crate) struct Found {
    pub(crate) id: FileId,
    pub(crate) path: PathBuf,
    /// The name to store its lines under. For a link, that is the link's own name, which is where
    /// Kubernetes puts the name of the pod.
    pub(crate) source: PathBuf,
}

impl Finder {
    pub(crate) fn new(paths: &[PathBuf], store: &Path) -> io::Result<Self> {
        let paths = paths.iter().map(std::path::absolute).collect::<io::Result<_>>()?;
        Ok(Self { paths, store: FileId::of(&fs::metadata(store)?) })
    }

    pub(crate) fn scan(&self) -> Scan {
        let mut scan = Scan::default();
        scan.visited.insert(self.store);
        for path in &self.paths {
            scan.add_with_rotated_versions(path);
        }
        scan
    }
}

impl Scan {
    /// Adds a file, or everything in a folder. `name` is the path by which it was reached.
    fn add(&mut self, path: &Path, name: &Path) {
        let metadata = match fs::metadata(path) {
            Ok(metadata) => metadata,
            Err(error) => return self.errors.push((path.to_owned(), error)),
        };
        let id = FileId::of(&metadata);
        let is_new = self.visited.insert(id);
        if !is_new {
            return;
        }
        if metadata.is_file() {
            self.files.push(Found { id, path: path.to_owned(), source: name.to_owned() });
        } else if metadata.is_dir() {
            for child in self.list(path) {
                if child.is_symlink() {
                    self.add_with_rotated_versions(&child);
                } else {
                    self.add(&child, &child);
                }
            }
        } else {
            self.errors.push((path.to_owned(), io::Error::other("it is not a regular file")));
        }
    }

    fn add_with_rotated_versions(&mut self, path: &Path) {
        let target = resolve_links(path);
        if !target.is_dir()
            && let Some(folder) = target.parent().filter(|folder| folder.exists())
        {
            for sibling in self.list(folder) {
                if is_rotated_version(&sibling, &target) {
                    self.add(&sibling, path);
                }
            }
        }
        self.add(path, path);
    }

    /// Returns the paths in a folder, sorted so that a file with two names always gets the same.
    fn list(&mut self, folder: &Path) -> Vec<PathBuf> {
        let list = || -> io::Result<Vec<PathBuf>> {
            fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect()
        };
        let mut paths = list().unwrap_or_else(|error| {
            self.errors.push((folder.to_owned(), error));
            Vec::new()
        });
        paths.sort();
        paths
    }
}

/// Returns where a chain of links ends. Unlike `fs::canonicalize`, this works in the middle of a
/// rotation, when nothing is there.
fn resolve_links(path: &Path) -> PathBuf {
    let mut path = path.to_owned();
    for _ in 0..MAX_LINKS {
        let Ok(target) = fs::read_link(&path) else { break };
        // A relative target starts at the link's folder, and an absolute one replaces the path.
        path.pop();
        path.push(target);
    }
    path
}

/// Whether `sibling` is named like `app.log.1` or `app.log-20261221`, for the log `app.log`.
fn is_rotated_version(sibling: &Path, log: &Path) -> bool {
    let sibling = sibling.file_name().unwrap_or_default().as_encoded_bytes();
    let log = log.file_name().unwrap_or_default().as_encoded_bytes();
    matches!(sibling.strip_prefix(log), Some([b'.' | b'-', b'0'..=b'9', ..]))
}
