//! The coordinator's folder, which holds everything that must survive a crash:
//!
//! | name                 | content                                                     |
//! |----------------------|-------------------------------------------------------------|
//! | `format`             | the format version, and where the converted files go        |
//! | `originals/ID`       | a picture as it was uploaded                                |
//! | `queue.db`           | a job for each unfinished picture, managed by `job-queue`   |
//! | `files/ID-WIDTH.jpg` | a converted file, unless these go to S3                     |
//! | `records/ID`         | the [`Record`] of a finished picture                        |

use std::fs::File;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use axum::body::Bytes;
use job_queue::database::{JobQueue, Policy};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};

use crate::disk::Folder;
use crate::output::Output;
use crate::protocol::LEASE;

/// Increase this with every change to the layout above, to [`Job`] or to [`Record`].
const FORMAT_VERSION: u32 = 2;

const POLICY: Policy = Policy {
    lease: LEASE,
    // An attempt fails if its worker disappears. That is rarely the picture's fault, so it is tried
    // again at once. But a picture that does crash its workers must not do so forever.
    max_attempts: 10,
    retry_delay: Duration::ZERO,
    key_retention: Duration::ZERO,
};

/// Asks for the conversion of a picture.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Job {
    pub(crate) id: String,
    /// The name that it was uploaded under, which is only displayed.
    pub(crate) name: String,
}

/// What has become of a picture.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) id: String,
    pub(crate) name: String,
    #[serde(flatten)]
    pub(crate) outcome: Outcome,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "lowercase")]
pub(crate) enum Outcome {
    /// The names of its files are listed from the narrowest to the widest.
    Converted {
        files: Vec<String>,
    },
    Failed {
        reason: String,
    },
}

pub(crate) struct Store {
    pub(crate) originals: Folder,
    pub(crate) queue: JobQueue<Job>,
    pub(crate) output: Output,
    records: Folder,
    /// Keeps other processes out of the folder.
    _lock: File,
}

impl Store {
    /// Opens or creates a store. Its converted files go to the bucket at `s3`, if that is given.
    pub(crate) async fn open(path: &Path, s3: Option<&str>) -> Result<Self> {
        let bucket = s3.map(Output::bucket).transpose()?;
        let root = Folder::open(path)?;
        let lock = File::open(path)?;
        lock.try_lock().context("another process is using it")?;
        if let Some(bucket) = &bucket
            && !root.contains("format").await?
        {
            // A store is tied to its bucket for good, so a wrong name must be noticed first.
            bucket.write(".probe", Bytes::new()).await.context("cannot write to the bucket")?;
        }
        check_format(&root, s3).await?;

        // SQLite would create a file that everyone can read. Its other files copy this one's mode.
        if !root.contains("queue.db").await? {
            root.write("queue.db", Bytes::new()).await?;
        }
        let database = path.join("queue.db");
        let database = database.to_str().context("its path is not valid UTF-8")?;
        let url = format!("sqlite:{}", utf8_percent_encode(database, NON_ALPHANUMERIC));

        Ok(Self {
            originals: root.subfolder("originals")?,
            queue: JobQueue::open(&url, "pictures", POLICY).await?,
            output: match bucket {
                Some(bucket) => bucket,
                None => Output::Folder(root.subfolder("files")?),
            },
            records: root.subfolder("records")?,
            _lock: lock,
        })
    }

    pub(crate) async fn write_record(&self, record: &Record) -> Result<()> {
        Ok(self.records.write(&record.id, serde_json::to_vec(record)?.into()).await?)
    }

    pub(crate) async fn read_record(&self, id: &str) -> Result<Option<Record>> {
        let Some(json) = self.records.read(id).await? else { return Ok(None) };
        let record = serde_json::from_slice(&json);
        record.map(Some).with_context(|| format!("the store's file records/{id} is damaged"))
    }

    /// Returns the records of the `count` newest pictures. It lists the folder, so it is slow.
    pub(crate) async fn newest_records(&self, count: usize) -> Result<Vec<Record>> {
        let mut records = Vec::new();
        for id in self.records.names()?.iter().rev().take(count) {
            records.extend(self.read_record(id).await?);
        }
        Ok(records)
    }
}

/// Marks an empty folder as a store, and refuses any folder that is marked differently.
///
/// The mark names the output, because the records refer to files that exist only there.
async fn check_format(root: &Folder, s3: Option<&str>) -> Result<()> {
    let expected = format!("version {FORMAT_VERSION}, output to {}", s3.unwrap_or("files/"));
    if root.names()?.is_empty() {
        root.write("format", expected.clone().into()).await?;
    }

    let found = root.read("format").await?;
    let found =
        found.context("it is neither empty nor a store of this version: use a new folder")?;
    let found = String::from_utf8_lossy(&found);
    ensure!(found == expected, "its format is {found:?}, not {expected:?}: use a new folder");
    Ok(())
}
