//! Follows many files on one thread.
//!
//! The files are read in turns of limited size, so one that grows without end delays no other.
//! While the intake is full, the thread blocks and the lines wait in their files.
//!
//! Files are tracked by their [`FileId`] and not by name. One that log rotation renames is
//! therefore read to its end, and is not read again under its new name.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::fs::File;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use shutdown::Shutdown;
use tokio::runtime::Handle;
use tokio::time::timeout;

use crate::find::{Finder, Found};
use crate::intake::{Intake, WriterStopped};
use crate::store::{Chunk, Update};
use crate::tail::{FileId, Position, Tail};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const SCAN_INTERVAL: Duration = Duration::from_secs(1);
/// A deleted file is closed when no scan has found it for this long, and it is read to its end.
const CLOSE_AFTER: Duration = Duration::from_secs(10);
/// The position of a missing file is kept for this long, in case the file comes back.
const FORGET_AFTER: Duration = Duration::from_mins(10);
/// How often the same warning is logged.
const WARNING_INTERVAL: Duration = Duration::from_hours(1);

pub(crate) struct Files {
    finder: Finder,
    known: HashMap<FileId, KnownFile>,
    warnings: Warnings,
}

struct KnownFile {
    /// How far it has been handed to the intake. The stored position follows with the same batch
    /// as the lines.
    position: Position,
    /// When a scan last found it.
    seen: Instant,
    /// `None` while it is not open.
    tail: Option<Tail>,
}

/// The recent warnings, with the time at which they were logged.
#[derive(Default)]
struct Warnings(HashMap<String, Instant>);

impl Files {
    /// Prepares to resume at the stored `positions`.
    pub(crate) fn new(finder: Finder, positions: HashMap<FileId, Position>) -> Self {
        let known = positions.into_iter().map(|(id, at)| (id, KnownFile::new(at))).collect();
        Self { finder, known, warnings: Warnings::default() }
    }

    /// Reads the files until shutdown, and blocks the thread for that long.
    pub(crate) fn follow(mut self, intake: &Intake, shutdown: &Shutdown) {
        // If the writer has stopped, it reports the reason itself.
        let _ = self.try_follow(intake, shutdown);
    }

    fn try_follow(&mut self, intake: &Intake, shutdown: &Shutdown) -> Result<(), WriterStopped> {
        let mut next_scan = Instant::now();
        while !shutdown.is_stopping() {
            if Instant::now() >= next_scan {
                self.open_new_files();
                self.drop_missing_files(intake)?;
                self.warnings.expire();
                next_scan = Instant::now() + SCAN_INTERVAL;
            }
            let has_read_lines = self.give_each_file_a_turn(intake)?;
            if !has_read_lines {
                // This sleeps for the interval, but wakes up early at shutdown.
                let _ = Handle::current().block_on(timeout(POLL_INTERVAL, shutdown.stopped()));
            }
        }
        Ok(())
    }

    /// Returns whether any file had new lines.
    fn give_each_file_a_turn(&mut self, intake: &Intake) -> Result<bool, WriterStopped> {
        let mut has_read_lines = false;
        for (id, file) in &mut self.known {
            let Some(tail) = &mut file.tail else { continue };
            match tail.read(&mut file.position) {
                Ok(Some(text)) => {
                    let update = Some(Update::Advance(*id, file.position));
                    let source = tail.source.display().to_string();
                    intake.add_blocking(Chunk { source, text, update })?;
                    has_read_lines = true;
                }
                Ok(None) => {}
                Err(error) => {
                    self.warnings.log(&tail.source, &error);
                    // The next scan opens it again.
                    file.tail = None;
                }
            }
        }
        Ok(has_read_lines)
    }

    fn open_new_files(&mut self) {
        let scan = self.finder.scan();
        for (path, error) in &scan.errors {
            self.warnings.log(path, error);
        }
        for found in &scan.files {
            let file = self.known.entry(found.id);
            let file = file.or_insert_with(|| KnownFile::new(Position::default()));
            file.seen = Instant::now();
            if file.tail.is_none() {
                match open(found) {
                    Ok(tail) => file.tail = tail,
                    Err(error) => self.warnings.log(&found.path, &error),
                }
            }
        }
    }

    /// Closes the deleted files, and later forgets the ones that are neither open nor found.
    ///
    /// A file that was only renamed stays open even if no scan finds it, because its writer may
    /// still have it open too.
    fn drop_missing_files(&mut self, intake: &Intake) -> Result<(), WriterStopped> {
        for file in self.known.values_mut() {
            if file.seen.elapsed() > CLOSE_AFTER {
                file.tail.take_if(|tail| tail.is_finished(file.position));
            }
        }
        let is_gone = |file: &KnownFile| file.tail.is_none() && file.seen.elapsed() > FORGET_AFTER;
        for (id, _) in self.known.extract_if(|_, file| is_gone(file)) {
            intake.add_blocking(Chunk { update: Some(Update::Forget(id)), ..Chunk::default() })?;
        }
        Ok(())
    }
}

impl KnownFile {
    fn new(position: Position) -> Self {
        Self { position, seen: Instant::now(), tail: None }
    }
}

impl Warnings {
    /// Logs that a path cannot be read, unless the same was logged recently.
    fn log(&mut self, path: &Path, error: &io::Error) {
        let warning = format!("cannot read {}: {error}", path.display());
        if let Entry::Vacant(entry) = self.0.entry(warning) {
            tracing::warn!("{}", entry.key());
            entry.insert(Instant::now());
        }
    }

    fn expire(&mut self) {
        self.0.retain(|_, logged| logged.elapsed() < WARNING_INTERVAL);
    }
}

/// Opens a file. Returns `None` if a rotation has given its path to another file since the scan.
fn open(found: &Found) -> io::Result<Option<Tail>> {
    let file = File::open(&found.path)?;
    let is_same = FileId::of(&file.metadata()?) == found.id;
    Ok(is_same.then(|| Tail::new(file, found.source.clone())))
}
