//! Finds log files and reads them in turns, so that one that grows without end delays no other.
//!
//! The configured paths are scanned periodically. Open files are tracked by inode, so a file that
//! log rotation renames is still read to its end. Each round reads a limited amount from each file.

use std::collections::{HashMap, HashSet};
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::archive::Archive;
use crate::intake::Intake;
use crate::level::Level;
use crate::position::{Origin, Positions};
use crate::store::{Chunk, Update};
use crate::tail::{LINE_TIMEOUT, Name, Tail, Turn};

const SCAN_INTERVAL: Duration = Duration::from_secs(1);
const MAX_DEPTH: u32 = 8;

pub(crate) struct Files {
    /// The configured files and folders.
    paths: Vec<PathBuf>,
    /// `None` until the store has recovered.
    positions: Option<Positions>,
    /// Open files by inode. A file stays open when it is renamed, and briefly after it is deleted.
    tails: HashMap<u64, Tail>,
    archives: HashMap<u64, Archive>,
    last_scan: Option<Instant>,
    /// Whether the next scan is the first one ever, which skips most of what the files hold.
    is_first_scan: bool,
    output: Output,
}

/// Sends what was read to the intake, and reports at most one problem for each path.
struct Output {
    intake: Intake,
    reported: HashSet<PathBuf>,
}

impl Files {
    pub(crate) fn new(intake: Intake, paths: &[PathBuf]) -> io::Result<Self> {
        Ok(Self {
            paths: paths.iter().map(std::path::absolute).collect::<io::Result<_>>()?,
            positions: None,
            tails: HashMap::new(),
            archives: HashMap::new(),
            last_scan: None,
            is_first_scan: intake.logs.store.is_new(),
            output: Output { intake, reported: HashSet::new() },
        })
    }

    /// Reads until no file has more, blocking while the store is busy.
    pub(crate) fn read(&mut self) {
        let logs = Arc::clone(&self.output.intake.logs);
        // Nothing can be read before the store has recovered the positions.
        let recovered = || Some(Positions::new(logs.store.progress()?.files));
        let Some(mut positions) = self.positions.take().or_else(recovered) else { return };

        let mut has_more = true;
        while has_more && !logs.shutdown.is_stopping() {
            if self.last_scan.is_none_or(|time| time.elapsed() >= SCAN_INTERVAL) {
                self.scan();
                self.forget_unused(&mut positions);
            }
            has_more = false;
            for tail in self.tails.values_mut() {
                let turn = tail.read(&mut positions);
                has_more |= self.output.send(turn, &tail.name.path);
            }
            for archive in self.archives.values_mut() {
                let turn = archive.read(&mut positions, logs.store.folder());
                has_more |= self.output.send(turn, &archive.name.path);
            }
        }
        self.positions = Some(positions);
    }

    /// Opens new files, notes new names, and closes the files that are gone.
    fn scan(&mut self) {
        let mut present = HashSet::new();
        for (path, metadata) in self.list() {
            let inode = inode(&metadata);
            let is_second_name = !present.insert(inode);
            if is_second_name || self.archives.contains_key(&inode) {
                continue;
            }
            if let Some(tail) = self.tails.get_mut(&inode) {
                if tail.name.path != path {
                    tail.name = name(path, inode);
                    tail.is_done = false;
                }
            } else if let Err(error) = self.open(&path) {
                self.output.report_unless_gone(&path, &error);
            }
        }
        // Close a deleted file only when it is read to its end and has stopped changing, because
        // its writer may still have it open.
        self.tails.retain(|inode, tail| {
            present.contains(inode) || !tail.is_done || tail.changed.elapsed() < LINE_TIMEOUT
        });
        self.archives.retain(|inode, archive| present.contains(inode) || archive.is_reading());
        self.last_scan = Some(Instant::now());
        self.is_first_scan = false;
    }

    fn open(&mut self, path: &Path) -> io::Result<()> {
        let file = File::open(path)?;
        // The path may name another file than it did a moment ago.
        let inode = inode(&file.metadata()?);
        let name = name(path.to_owned(), inode);
        if name.is_rotated && path.extension().is_some_and(|extension| extension == "gz") {
            self.archives.entry(inode).or_insert(Archive::new(file, name, self.is_first_scan));
        } else {
            let mut tail = Tail::new(file, name);
            tail.skips_history = self.is_first_scan;
            self.tails.entry(inode).or_insert(tail);
        }
        Ok(())
    }

    /// Removes the positions of files that are gone, here and in the store.
    fn forget_unused(&self, positions: &mut Positions) {
        let Some(in_use) = self.positions_in_use() else { return };
        for id in positions.forget_unused(in_use.into_iter()) {
            let update = Some(Update::ForgetFile(id));
            self.output.intake.add_blocking(Chunk { entries: Vec::new(), update });
        }
    }

    /// Returns the ids of the positions that open files and archives are using.
    ///
    /// Returns `None` while one of them is not recognized yet, since it may need any position.
    fn positions_in_use(&self) -> Option<Vec<u64>> {
        let mut in_use = Vec::new();
        for tail in self.tails.values() {
            match tail.position {
                Some(id) => in_use.push(id),
                None if tail.is_done => {} // the file is empty or binary
                None => return None,
            }
        }
        for archive in self.archives.values().filter(|archive| !archive.is_invalid()) {
            in_use.push(archive.position()?);
        }
        Some(in_use)
    }

    /// The configured files with their rotated versions, and all files in the configured folders.
    fn list(&mut self) -> Vec<(PathBuf, Metadata)> {
        let mut files = Vec::new();
        for path in &self.paths {
            if self.last_scan.is_none()
                && let Err(error) = fs::metadata(path)
            {
                self.output.report(path, &error);
            }
            walk(path, 0, &mut files, &mut self.output);
            if !path.is_dir() {
                add_rotated_versions(path, &mut files, &mut self.output);
            }
        }
        files
    }
}

impl Output {
    /// Queues the entries of a turn, or reports its problem. Returns whether the file has more.
    fn send(&mut self, turn: io::Result<Turn>, path: &Path) -> bool {
        match turn {
            Ok(Turn::Read { chunk, has_more }) => {
                self.intake.add_blocking(chunk);
                return has_more;
            }
            Ok(Turn::Idle) => {}
            Ok(Turn::Binary) => {
                self.report_once(
                    path,
                    Level::Info,
                    "is skipped: it is neither text nor a gzipped log",
                );
            }
            Err(error) => self.report_unless_gone(path, &error),
        }
        false
    }

    /// Reports an error, unless it means that the file was deleted or truncated, which is normal.
    fn report_unless_gone(&mut self, path: &Path, error: &io::Error) {
        if !matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof) {
            self.report(path, error);
        }
    }

    fn report(&mut self, path: &Path, error: &io::Error) {
        self.report_once(path, Level::Warn, &format!("cannot be read: {error}"));
    }

    fn report_once(&mut self, path: &Path, level: Level, problem: &str) {
        if !self.reported.contains(path) {
            self.reported.insert(path.to_owned());
            self.intake.report_blocking(level, &format!("{} {problem}", path.display()));
        }
    }
}

/// Adds `path` to `files` if it is a file, or everything below it if it is a folder.
fn walk(path: &Path, depth: u32, files: &mut Vec<(PathBuf, Metadata)>, output: &mut Output) {
    let Ok(metadata) = fs::metadata(path) else { return };
    if metadata.is_file() {
        files.push((path.to_owned(), metadata));
    } else if metadata.is_dir() && depth < MAX_DEPTH {
        let items = match fs::read_dir(path) {
            Ok(items) => items,
            Err(error) => return output.report_unless_gone(path, &error),
        };
        // A symbolic link usually leads to a file that is found under its real name too.
        for child in items.flatten().map(|item| item.path()).filter(|child| !child.is_symlink()) {
            walk(&child, depth + 1, files, output);
        }
    }
}

/// Adds the files next to `log` whose names are its name with a rotation suffix.
fn add_rotated_versions(log: &Path, files: &mut Vec<(PathBuf, Metadata)>, output: &mut Output) {
    let Some(folder) = log.parent() else { return };
    let Ok(items) = fs::read_dir(folder) else { return };
    for sibling in items.flatten().map(|item| item.path()) {
        if Path::new(without_rotation_suffix(&sibling.to_string_lossy())) == log {
            walk(&sibling, 0, files, output);
        }
    }
}

/// The inode number, made unique across devices.
fn inode(metadata: &Metadata) -> u64 {
    metadata.dev().rotate_left(32) ^ metadata.ino()
}

/// Derives from a path which log the file belongs to, and whether it is a rotated version.
fn name(path: PathBuf, inode: u64) -> Name {
    let text = path.to_string_lossy();
    let log = without_rotation_suffix(&text);
    let source = kubernetes_source(log).unwrap_or_else(|| format!("file={log}")).into();
    let origin = Origin { log: crc32fast::hash(log.as_bytes()), inode };
    let is_rotated = log != text;
    Name { path, source, origin, is_rotated }
}

/// Returns `app.log` for `app.log.1`, `app.log.2.gz`, `app.log-20261221` and `app.log.gz`.
fn without_rotation_suffix(path: &str) -> &str {
    let plain = path.strip_suffix(".gz").unwrap_or(path);
    let is_number = |text: &str| {
        text.starts_with(|c: char| c.is_ascii_digit())
            && text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-')
    };
    match (plain.rsplit_once('.'), plain.rsplit_once('-')) {
        (Some((log, suffix)), _) if is_number(suffix) => log,
        (_, Some((log, date))) if is_number(date) && date.len() >= "YYYYMMDD".len() => log,
        (Some((_, "log")), _) => plain,
        _ => path,
    }
}

/// Returns the source of a Kubernetes log, whose path is `NAMESPACE_POD_ID/CONTAINER/0.log`.
///
/// The number counts the container's restarts. `path` must not have a rotation suffix.
fn kubernetes_source(path: &str) -> Option<String> {
    let mut components = path.rsplit('/');
    let restarts = components.next()?.strip_suffix(".log")?;
    if restarts.parse::<u32>().is_err() {
        return None;
    }
    let container = components.next()?;
    let [namespace, pod, _] = components.next()?.split('_').collect::<Vec<_>>()[..] else {
        return None;
    };
    Some(format!("namespace={namespace} pod={pod} container={container}"))
}
