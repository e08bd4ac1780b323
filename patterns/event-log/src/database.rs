//! An async event log in a SQLite or PostgreSQL table, which several machines can share.
//!
//! A writer holds a database-wide lock from before it takes a position until it commits, so events
//! become visible in the order of their positions. A reader that continues after the last position
//! it has seen therefore misses nothing.
//!
//! A waiting reader is woken by appends through the same `EventLog`, and polls for all others.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use sqlx::any::{AnyPoolOptions, AnyRow, install_default_drivers};
use sqlx::{Any, AnyPool, Error, Row as _, Transaction, query, query_scalar, raw_sql};
use tokio::sync::Notify;
use tokio::time::{self, Instant};

/// How often a waiting reader checks for events that another process has appended.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long the database may take to answer a call.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

const POSTGRES_SCHEMA: &str = "
    CREATE TABLE IF NOT EXISTS events (
        position BIGSERIAL PRIMARY KEY,
        stream TEXT NOT NULL,
        version BIGINT NOT NULL,
        time BIGINT NOT NULL DEFAULT (extract(epoch FROM clock_timestamp()) * 1000),
        body TEXT NOT NULL,
        UNIQUE (stream, version)
    )";
const SQLITE_SCHEMA: &str = "
    CREATE TABLE IF NOT EXISTS events (
        position INTEGER PRIMARY KEY AUTOINCREMENT,
        stream TEXT NOT NULL,
        version INTEGER NOT NULL,
        time INTEGER NOT NULL DEFAULT (CAST(1000 * unixepoch('subsec') AS INTEGER)),
        body TEXT NOT NULL,
        UNIQUE (stream, version)
    )";

/// A writer that is paused while it holds the lock is disconnected before the others time out.
const POSTGRES_SETTINGS: &str =
    "SET statement_timeout = 5000; SET idle_in_transaction_session_timeout = 3000";
const SQLITE_SETTINGS: &str = "PRAGMA synchronous = FULL";

const CURRENT_VERSION: &str = "SELECT coalesce(max(version), 0) FROM events WHERE stream = $1";
const INSERT: &str = "INSERT INTO events (stream, version, body) VALUES ($1, $2, $3)";
const READ_STREAM: &str = "
    SELECT position, stream, version, time, body FROM events
    WHERE stream = $1 ORDER BY version";
const READ_AFTER: &str = "
    SELECT position, stream, version, time, body FROM events
    WHERE position > $1 ORDER BY position LIMIT 1000";

/// A durable, append-only sequence of events. Clones share a connection pool.
#[derive(Clone, Debug)]
pub struct EventLog {
    pool: AnyPool,
    is_postgres: bool,
    appended: Arc<Notify>,
}

/// One entry of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The event's place in the whole log. Positions start at 1 and increase, possibly with gaps.
    pub position: i64,
    /// The stream that the event belongs to, such as `order 7`.
    pub stream: String,
    /// The event's number within its stream, starting at 1.
    pub version: i64,
    /// When the event was written. Clocks can jump backwards, so sort events by `position`.
    pub time: SystemTime,
    /// What happened, in a format of your choice.
    pub body: String,
}

impl EventLog {
    /// Opens the log at `sqlite:orders.db` or `postgres://user:password@host/database`.
    ///
    /// The table `events` is created if it is missing.
    ///
    /// # Errors
    ///
    /// If the database is unavailable.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn open(url: &str) -> Result<Self, Error> {
        let is_postgres = url.starts_with("postgres");
        let pool = connect(url, is_postgres).await?;
        let log = Self { pool, is_postgres, appended: Arc::default() };

        let schema = if is_postgres { POSTGRES_SCHEMA } else { SQLITE_SCHEMA };
        let mut transaction = log.begin_exclusive().await?;
        query(schema).execute(&mut *transaction).await?;
        transaction.commit().await?;
        Ok(log)
    }

    /// Appends events to a stream, provided that it has exactly `expected_version` events so far.
    ///
    /// Returns `true` once all the events are on disk. Returns `false`, and writes nothing, if the
    /// stream has a different version. In that case read the stream and decide again.
    ///
    /// # Errors
    ///
    /// If the database fails or takes more than 10 seconds. The events may have been appended
    /// anyway, so read the stream to find out.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, either all of the events are appended or none.
    pub async fn append(
        &self,
        stream: &str,
        expected_version: i64,
        bodies: &[&str],
    ) -> Result<bool, Error> {
        let was_appended = with_timeout(self.insert(stream, expected_version, bodies)).await?;
        self.appended.notify_waiters();
        Ok(was_appended)
    }

    /// Returns all events of one stream, oldest first.
    ///
    /// # Errors
    ///
    /// If the database fails or takes more than 10 seconds.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn read_stream(&self, stream: &str) -> Result<Vec<Event>, Error> {
        let rows = with_timeout(query(READ_STREAM).bind(stream).fetch_all(&self.pool)).await?;
        rows.iter().map(event_from_row).collect()
    }

    /// Returns up to 1,000 events that follow `position`. Pass 0 to start at the beginning.
    ///
    /// If there are none, this waits until one is appended. After `timeout` it returns an empty
    /// list.
    ///
    /// # Errors
    ///
    /// If the database fails or takes more than 10 seconds for one query.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, because reading does not remove events.
    pub async fn read_after(&self, position: i64, timeout: Duration) -> Result<Vec<Event>, Error> {
        let start = Instant::now();
        loop {
            // Created before the query, so that an append during the query is not missed.
            let appended = self.appended.notified();

            let rows = with_timeout(query(READ_AFTER).bind(position).fetch_all(&self.pool)).await?;
            let remaining = timeout.saturating_sub(start.elapsed());
            if !rows.is_empty() || remaining.is_zero() {
                return rows.iter().map(event_from_row).collect();
            }

            let _ = time::timeout(remaining.min(POLL_INTERVAL), appended).await;
        }
    }

    async fn insert(
        &self,
        stream: &str,
        expected_version: i64,
        bodies: &[&str],
    ) -> Result<bool, Error> {
        let mut transaction = self.begin_exclusive().await?;

        let current_version: i64 =
            query_scalar(CURRENT_VERSION).bind(stream).fetch_one(&mut *transaction).await?;
        if current_version != expected_version {
            transaction.rollback().await?;
            return Ok(false);
        }

        for (version, body) in (expected_version + 1..).zip(bodies) {
            query(INSERT).bind(stream).bind(version).bind(*body).execute(&mut *transaction).await?;
        }
        transaction.commit().await?;
        Ok(true)
    }

    /// Starts a transaction that excludes all other writers until it ends.
    async fn begin_exclusive(&self) -> Result<Transaction<'static, Any>, Error> {
        if !self.is_postgres {
            return self.pool.begin_with("BEGIN IMMEDIATE").await;
        }

        let mut transaction = self.pool.begin().await?;
        // The number is arbitrary, but all writers must use the same one.
        query("SELECT 1 FROM pg_advisory_xact_lock(7881)").execute(&mut *transaction).await?;
        Ok(transaction)
    }
}

async fn connect(url: &str, is_postgres: bool) -> Result<AnyPool, Error> {
    install_default_drivers();
    let mut url = url.to_owned();
    if !is_postgres && !url.contains('?') {
        // This makes SQLite create the file if it is missing.
        url += "?mode=rwc";
    }

    let settings = if is_postgres { POSTGRES_SETTINGS } else { SQLITE_SETTINGS };
    let pool = AnyPoolOptions::new()
        .acquire_timeout(CALL_TIMEOUT)
        .after_connect(move |connection, _| {
            Box::pin(async move {
                raw_sql(settings).execute(connection).await?;
                Ok(())
            })
        })
        .connect(&url)
        .await?;

    if !is_postgres {
        // WAL mode lets readers run during a write. Switching fails if another process is opening
        // the same new file, but the mode is stored in the file, so one success is enough.
        let _ = query("PRAGMA journal_mode = WAL").execute(&pool).await;
    }
    Ok(pool)
}

async fn with_timeout<T>(call: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    time::timeout(CALL_TIMEOUT, call).await.map_err(|elapsed| Error::Io(elapsed.into()))?
}

fn event_from_row(row: &AnyRow) -> Result<Event, Error> {
    let millis: i64 = row.try_get("time")?;
    Ok(Event {
        position: row.try_get("position")?,
        stream: row.try_get("stream")?,
        version: row.try_get("version")?,
        time: UNIX_EPOCH + Duration::from_millis(millis as u64),
        body: row.try_get("body")?,
    })
}
