//! A folder with everything: `files`, which a site shows, `originals`, and what is known of them in SQLite.
//!
//! A file is written beside its place, forced to the disk and then renamed to the hash of its content. So whoever finds a
//! name finds all of the file, and a second one with the same content changes nothing.

use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::{os::unix::fs::PermissionsExt as _, time::Duration};

use anyhow::{Context as _, ensure};
use job_queue::database::{JobQueue, Policy};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use sha2::{Digest as _, Sha256};
use sqlx::{AnyPool, AssertSqlSafe, Row as _, any::AnyPoolOptions, query};
use tempfile::NamedTempFile;
use tokio::time::timeout;

use crate::picture;

/// Whoever has a picture in work and is silent for so long loses it.
pub(crate) const LEASE: Duration = Duration::from_secs(15);
const UNFINISHED: &str = ".new-";

pub(crate) const TAKE_IN: &str = "INSERT INTO pictures (hash, name, bytes, plan, time)
    SELECT value ->> 'hash', value ->> 'name', value ->> 'bytes', value ->> 'plan', value ->> 'time'
    FROM ROWS WHERE true ON CONFLICT DO NOTHING";
pub(crate) const SAVE: &str = "UPDATE pictures SET width = value ->> 'width', height = value ->> 'height',
    colour = value ->> 'colour', files = value ->> 'files', step = value ->> 'step', deaths = value ->> 'deaths',
    problem = value ->> 'problem', time = value ->> 'time' FROM ROWS WHERE hash = value ->> 'hash'";
/// What was made by another plan is made again.
pub(crate) const PLAN: &str =
    "UPDATE pictures SET step = 'Quick', plan = value ->> 'plan', time = value ->> 'time'
    FROM ROWS WHERE plan <> value ->> 'plan' AND step <> 'Aside'";
pub(crate) const FORGET: &str = "DELETE FROM pictures WHERE hash IN (SELECT value FROM ROWS)";
const COLUMNS: &str = "CAST(json_object('number', number, 'hash', hash, 'name', name, 'bytes', bytes, 'width', width,
    'height', height, 'colour', colour, 'files', json(files), 'step', step, 'deaths', deaths, 'problem', problem,
    'time', time) AS TEXT)";

/// There may be two for a picture: only its row says what there is to do.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Job {
    pub(crate) hash: String,
}

pub(crate) struct Store {
    pub(crate) files: PathBuf,
    pub(crate) originals: PathBuf,
    /// Somebody waits for these.
    pub(crate) now: JobQueue<Job>,
    /// For these nobody does. It has the pictures' table beside it.
    pub(crate) later: JobQueue<Job>,
    readers: AnyPool,
    /// No other process has this folder.
    _lock: File,
}

/// As its row has it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Picture {
    pub(crate) number: i64,
    /// Of its content, and so the name of its original.
    pub(crate) hash: String,
    pub(crate) name: String,
    pub(crate) bytes: usize,
    /// The right way up, and 0 until that is known.
    pub(crate) width: u32,
    pub(crate) height: u32,
    /// On the average.
    pub(crate) colour: String,
    pub(crate) files: Vec<picture::File>,
    pub(crate) step: Step,
    /// In this step.
    pub(crate) deaths: u32,
    /// Why it was set aside.
    pub(crate) problem: String,
    /// When this was written.
    pub(crate) time: i64,
}

/// What comes next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Step {
    /// JPEG and WebP, within a second.
    Quick,
    Avif,
    Done,
    Aside,
}

impl Store {
    pub(crate) async fn open(folder: &Path) -> anyhow::Result<Self> {
        let (files, originals) = (folder.join("files"), folder.join("originals"));
        for folder in [&files, &originals] {
            fs::create_dir_all(folder).with_context(|| folder.display().to_string())?;
        }
        let lock = File::create(folder.join("lock"))?;
        ensure!(lock.try_lock().is_ok(), "another photos works in {}", folder.display());
        for file in fs::read_dir(&files)?.chain(fs::read_dir(&originals)?) {
            let file = file?;
            if file.file_name().to_string_lossy().starts_with(UNFINISHED) {
                fs::remove_file(file.path())?; // a crash left it
            }
        }
        let url = |name| {
            let path = folder.join(name).display().to_string();
            format!("sqlite:{}", utf8_percent_encode(&path, NON_ALPHANUMERIC))
        };
        // Pauses would double with each worker that dies, and that is not the picture's fault.
        let policy = Policy {
            lease: LEASE,
            max_attempts: u32::MAX,
            retry_delay: Duration::ZERO,
            key_retention: Duration::ZERO,
        };
        let now = JobQueue::open(&url("now.db"), "pictures", policy).await?;
        let later = JobQueue::open(&url("later.db"), "pictures", policy).await?;
        let readers = AnyPoolOptions::new().max_connections(4).connect(&url("later.db")).await?;
        for statement in include_str!("../tables.sql").split_terminator(";\n") {
            query(statement).execute(&readers).await?;
        }
        Ok(Self { files, originals, now, later, readers, _lock: lock })
    }

    pub(crate) async fn read<T: DeserializeOwned>(
        &self,
        what: &str,
        which: &str,
        values: &[&str],
    ) -> anyhow::Result<Vec<T>> {
        let text = format!("SELECT {what} FROM pictures {which}");
        let query = values.iter().fold(query(AssertSqlSafe(text)), |query, it| query.bind(*it));
        let rows =
            timeout(LEASE, query.fetch_all(&self.readers)).await.context("the store hangs")??;
        rows.iter().map(|row| Ok(serde_json::from_str(row.try_get(0)?)?)).collect()
    }

    pub(crate) async fn find(&self, which: &str, values: &[&str]) -> anyhow::Result<Vec<Picture>> {
        self.read(COLUMNS, which, values).await
    }

    pub(crate) async fn get(&self, hash: &str) -> anyhow::Result<Picture> {
        let found = self.find("WHERE hash = $1", &[hash]).await?.pop();
        found.context("there is no such picture")
    }
}

/// A file that is being written. Nobody sees it before [`keep`](Self::keep).
pub(crate) struct New {
    file: NamedTempFile,
    hash: Sha256,
}

impl New {
    pub(crate) fn begin(folder: &Path) -> io::Result<Self> {
        let readable = Permissions::from_mode(0o644);
        let mut file = tempfile::Builder::new();
        let file = file.prefix(UNFINISHED).permissions(readable).tempfile_in(folder)?;
        Ok(Self { file, hash: Sha256::new() })
    }

    /// Returns its name, which is this ending after the hash. From now on it is there, also after a crash.
    pub(crate) fn keep(self, folder: &Path, ending: &str) -> io::Result<String> {
        let name = name(self.hash) + ending;
        self.file.as_file().sync_all()?;
        self.file.persist(folder.join(&name))?;
        File::open(folder)?.sync_all()?;
        Ok(name)
    }
}

impl Write for New {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let length = self.file.write(bytes)?;
        self.hash.update(&bytes[..length]);
        Ok(length)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// 128 bits: nobody finds two contents with the same name by accident.
pub(crate) fn name(hash: Sha256) -> String {
    let hash = hash.finalize();
    format!("{:032x}", u128::from_be_bytes(*hash.first_chunk().expect("it has 32 bytes")))
}
