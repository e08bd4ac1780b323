//! The coordinator's folder: the originals, the table of pictures, and two job queues in SQLite.
//!
//! The table is in the background queue's database and is written through that queue, so that
//! concurrent changes share one `fsync`. `ROWS` in a statement stands for the rows of those changes.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use job_queue::database::{JobQueue, Options, Policy, Priority};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use sqlx::sqlite::{SqliteConnectOptions, SqlitePool, SqlitePoolOptions};
use sqlx::{AssertSqlSafe, query_scalar, raw_sql};
use tokio::time::timeout;

use crate::config::Config;
use crate::disk;
use crate::picture::{Format, Picture, Step};
use crate::protocol::LEASE;

/// Increase this with every change to `tables.sql`, or to the JSON in a row or a job.
const FORMAT_VERSION: i64 = 1;
const READERS: u32 = 4;
const READ_TIMEOUT: Duration = Duration::from_secs(15);

/// Adds a picture, or only its name if the picture is already known.
///
/// Without `WHERE true`, SQLite would parse the `ON` of `ON CONFLICT` as part of a join.
const INSERT: &str = "
    INSERT INTO pictures (hash, names, bytes, plan, output, changed)
    SELECT value ->> 'hash', json_array(value ->> 'name'), value ->> 'bytes', value ->> 'plan',
        value ->> 'output', (SELECT coalesce(max(changed), 0) + 1 FROM pictures)
    FROM ROWS WHERE true
    ON CONFLICT (hash) DO UPDATE
    SET names = json_insert(names, '$[#]', excluded.names ->> 0), changed = excluded.changed
    WHERE excluded.names ->> 0 NOT IN (SELECT known.value FROM json_each(pictures.names) AS known)";

/// Writes the next revision of a picture. Of two racing updates, only one finds its revision.
const UPDATE: &str = "
    UPDATE pictures
    SET width = value ->> 'width', height = value ->> 'height', colour = value ->> 'colour',
        files = value ->> 'files', step = value ->> 'step', crashes = value ->> 'crashes',
        error = value ->> 'error', revision = revision + 1,
        changed = (SELECT max(changed) + 1 FROM pictures)
    FROM ROWS WHERE number = value ->> 'number' AND revision = value ->> 'revision'";

/// Sends the pictures that were converted with other settings back to their first step.
///
/// Their files are served until they are replaced. Files in another output are forgotten, because
/// no tag may refer to a file that is not there.
const APPLY_SETTINGS: &str = "
    UPDATE pictures
    SET step = iif(step IN ('Failed', 'Removing'), step, 'Quick'),
        files = iif(output = value ->> 'output', files, '[]'),
        plan = value ->> 'plan', output = value ->> 'output', revision = revision + 1
    FROM ROWS WHERE plan <> value ->> 'plan' OR output <> value ->> 'output'";

const DELETE: &str = "DELETE FROM pictures WHERE number IN (SELECT value FROM ROWS)";

const SELECT_PICTURES: &str = "
    SELECT json_object('number', number, 'revision', revision, 'hash', hash, 'names', json(names),
        'bytes', bytes, 'width', width, 'height', height, 'colour', colour, 'files', json(files),
        'step', step, 'crashes', crashes, 'error', error)
    FROM pictures";

const SELECT_COUNTS: &str = "
    SELECT json_object('done', count(*) FILTER (WHERE step = 'Done'),
        'failed', count(*) FILTER (WHERE step = 'Failed'),
        'unfinished', count(*) FILTER (WHERE step NOT IN ('Done', 'Failed')))
    FROM pictures";

const SELECT_SHARED_FILES: &str = "
    SELECT json_quote(value ->> 'name') FROM pictures, json_each(files)
    WHERE hash <> $1 AND value ->> 'name' IN (
        SELECT value ->> 'name' FROM pictures, json_each(files) WHERE hash = $1
    )";

/// Asks for the next step of a picture. It is obsolete once the picture has another revision.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Job {
    number: i64,
    revision: i64,
}

#[derive(Clone, Copy, Deserialize)]
pub(crate) struct Counts {
    pub(crate) done: usize,
    pub(crate) failed: usize,
    pub(crate) unfinished: usize,
}

pub(crate) struct Store {
    pub(crate) folder: PathBuf,
    pub(crate) originals: PathBuf,
    /// The first step of new pictures. It is a separate queue so that one worker can serve only it.
    pub(crate) urgent: JobQueue<Job>,
    pub(crate) background: JobQueue<Job>,
    readers: SqlitePool,
    /// The current settings, which each row records so that a change can be detected.
    plan: String,
    /// The URL of the bucket, or an empty string if the files are in the store's own folder.
    output: String,
    /// Keeps other processes out of the folder.
    _lock: File,
}

impl Store {
    pub(crate) async fn open(config: &Config) -> Result<Self> {
        let folder = &config.store;
        // Only stores of an earlier version of this program have this file.
        ensure!(
            !folder.join("later.db").exists(),
            "it has an older format: use an empty folder, and add the pictures again"
        );
        fs::create_dir_all(folder)?;
        let lock = File::create(folder.join("lock"))?;
        let locked = lock.try_lock();
        ensure!(locked.is_ok(), "another process is using it");

        let readers = open_table(&folder.join("pictures.db")).await?;
        let originals = folder.join("originals");
        disk::prepare_folder(&originals)?;
        Ok(Self {
            folder: folder.clone(),
            originals,
            urgent: open_queue(&folder.join("urgent.db"), "urgent").await?,
            background: open_queue(&folder.join("pictures.db"), "background").await?,
            readers,
            plan: config.picture.fingerprint(),
            output: config.output.clone().unwrap_or_default(),
            _lock: lock,
        })
    }

    pub(crate) async fn insert(&self, hash: &str, name: &str, bytes: usize) -> Result<()> {
        let Self { plan, output, .. } = self;
        let row =
            json!({ "hash": hash, "name": name, "bytes": bytes, "plan": plan, "output": output });
        Ok(self.background.write(INSERT, row).await?)
    }

    /// Writes a picture as its next revision. Does nothing if the row has changed since it was read.
    pub(crate) async fn update(&self, picture: &Picture) -> Result<()> {
        Ok(self.background.write(UPDATE, json!(picture)).await?)
    }

    /// Sends pictures back to their first step if the plan or the output has changed.
    pub(crate) async fn apply_settings(&self) -> Result<()> {
        let settings = json!({ "plan": self.plan, "output": self.output });
        Ok(self.background.write(APPLY_SETTINGS, settings).await?)
    }

    pub(crate) async fn delete(&self, picture: &Picture) -> Result<()> {
        Ok(self.background.write(DELETE, json!(picture.number)).await?)
    }

    /// Queues the picture's next step, unless it has none or the job is already queued.
    pub(crate) async fn enqueue(&self, picture: &Picture) -> Result<()> {
        let lacks = |format| picture.renditions(format).is_empty();
        let (queue, priority) = match picture.step {
            Step::Quick if lacks(Format::Webp) => (&self.urgent, Priority::High),
            Step::Avif if lacks(Format::Avif) => (&self.background, Priority::Normal),
            // Files from earlier settings are served in the meantime.
            Step::Quick | Step::Avif => (&self.background, Priority::Low),
            Step::Done | Step::Failed | Step::Removing => return Ok(()),
        };
        let job = Job { number: picture.number, revision: picture.revision };
        let key = format!("{} {}", job.number, job.revision);
        let options = Options { idempotency_key: Some(key), ..priority.into() };
        Ok(queue.push(options, job).await?)
    }

    pub(crate) async fn get(&self, hash: &str) -> Result<Option<Picture>> {
        let mut found = self.read(format!("{SELECT_PICTURES} WHERE hash = $1"), Some(hash)).await?;
        Ok(found.pop())
    }

    /// Returns a job's picture, or `None` if the picture has changed since the job was queued.
    pub(crate) async fn picture_of(&self, job: &Job) -> Result<Option<Picture>> {
        let Job { number, revision } = job;
        let clause = format!("WHERE number = {number} AND revision = {revision}");
        Ok(self.select(&clause).await?.pop())
    }

    pub(crate) async fn unfinished(&self) -> Result<Vec<Picture>> {
        self.select("WHERE step IN ('Quick', 'Avif', 'Removing') ORDER BY number").await
    }

    /// Returns the pictures whose number is below `before`, newest first.
    pub(crate) async fn newest(&self, before: i64, limit: usize) -> Result<Vec<Picture>> {
        self.select(&format!("WHERE number < {before} ORDER BY number DESC LIMIT {limit}")).await
    }

    pub(crate) async fn last_changed(&self, limit: usize) -> Result<Vec<Picture>> {
        self.select(&format!("ORDER BY changed DESC LIMIT {limit}")).await
    }

    pub(crate) async fn counts(&self) -> Result<Counts> {
        Ok(self.read(SELECT_COUNTS.to_owned(), None).await?[0])
    }

    /// Returns the names of this picture's files that another picture has too.
    pub(crate) async fn shared_files(&self, picture: &Picture) -> Result<Vec<String>> {
        self.read(SELECT_SHARED_FILES.to_owned(), Some(&picture.hash)).await
    }

    async fn select(&self, clause: &str) -> Result<Vec<Picture>> {
        self.read(format!("{SELECT_PICTURES} {clause}"), None).await
    }

    /// Runs a query with one column of JSON. Text from outside must only go into `parameter`.
    async fn read<T: DeserializeOwned>(
        &self,
        statement: String,
        parameter: Option<&str>,
    ) -> Result<Vec<T>> {
        let mut query = query_scalar(AssertSqlSafe(statement));
        if let Some(parameter) = parameter {
            query = query.bind(parameter);
        }
        let rows = timeout(READ_TIMEOUT, query.fetch_all(&self.readers)).await;
        let rows: Vec<String> = rows.context("the database does not respond")??;
        rows.iter().map(|row| Ok(serde_json::from_str(row)?)).collect()
    }
}

/// Creates the table of pictures, or checks its format version.
async fn open_table(file: &Path) -> Result<SqlitePool> {
    let options = SqliteConnectOptions::new().filename(file).create_if_missing(true);
    let pool = SqlitePoolOptions::new().max_connections(READERS).connect_with(options).await?;
    let version: i64 = query_scalar("PRAGMA user_version").fetch_one(&pool).await?;
    if version == 0 {
        let tables = include_str!("../tables.sql");
        let create = format!("BEGIN; {tables} PRAGMA user_version = {FORMAT_VERSION}; COMMIT");
        raw_sql(AssertSqlSafe(create)).execute(&pool).await?;
    } else {
        ensure!(
            version == FORMAT_VERSION,
            "it has format version {version}, but this program only knows {FORMAT_VERSION}"
        );
    }
    Ok(pool)
}

async fn open_queue(file: &Path, name: &str) -> Result<JobQueue<Job>> {
    let path = file.to_str().context("its path is not valid UTF-8")?;
    let url = format!("sqlite:{}", utf8_percent_encode(path, NON_ALPHANUMERIC));
    // A worker that disappears is not the picture's fault, so the queue retries at once and without
    // limit. Crashed conversions are counted in the picture's row instead.
    let policy = Policy {
        lease: LEASE,
        max_attempts: u32::MAX,
        retry_delay: Duration::ZERO,
        key_retention: Duration::ZERO,
    };
    Ok(JobQueue::open(&url, name, policy).await?)
}
