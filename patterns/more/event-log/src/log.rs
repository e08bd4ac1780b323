//! An event log in a SQLite table, for the threads and processes of one machine.
//!
//! SQLite allows one writer at a time, so events become visible in the order of their positions.
//! A reader that continues after the last position it has seen therefore misses nothing.
//!
//! Readers use a second connection, so they do not wait while a writer syncs to disk. A reader
//! that has caught up waits on a condition variable, and polls for events of other processes.

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use parking_lot::{Condvar, Mutex};
use rusqlite::{
    Connection, Error, ErrorCode, OptionalExtension as _, Result, Row, ToSql, TransactionBehavior,
    ffi, params,
};

/// How often a waiting reader checks for events that another process has appended.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a writer waits for another process to finish its transaction.
const BUSY_TIMEOUT: Duration = Duration::from_secs(10);

/// Increase this with every change that an older program would misunderstand.
const FORMAT_VERSION: i64 = 1;
const CREATE_VERSIONS: &str =
    "CREATE TABLE IF NOT EXISTS format_versions (name TEXT PRIMARY KEY, version BIGINT NOT NULL)";
const RECORD_VERSION: &str = "INSERT OR IGNORE INTO format_versions VALUES ('events', ?)";
const READ_VERSION: &str = "SELECT version FROM format_versions WHERE name = 'events'";

const SCHEMA: &str = "
    CREATE TABLE events (
        position INTEGER PRIMARY KEY,
        stream TEXT NOT NULL,
        version INTEGER NOT NULL,
        time INTEGER NOT NULL DEFAULT (CAST(1000 * unixepoch('subsec') AS INTEGER)),
        body TEXT NOT NULL,
        UNIQUE (stream, version)
    )";
const CURRENT_VERSION: &str = "SELECT coalesce(max(version), 0) FROM events WHERE stream = ?";
const INSERT: &str = "
    INSERT INTO events (position, stream, version, body)
    SELECT coalesce(max(position), 0) + 1, ?, ?, ? FROM events";
const READ_STREAM: &str = "SELECT * FROM events WHERE stream = ? ORDER BY version";
const READ_AFTER: &str = "SELECT * FROM events WHERE position > ? ORDER BY position LIMIT 1000";

/// A durable, append-only sequence of events. Clones share the same connections.
#[derive(Clone, Debug)]
pub struct EventLog {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    writer: Mutex<Connection>,
    /// `None` for an in-memory database, which a second connection could not see.
    reader: Option<Mutex<Connection>>,
    /// The number of appends so far, which tells a reader whether it has missed a notification.
    appends: Mutex<u64>,
    appended: Condvar,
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

/// The error returned by [`EventLog::append`].
#[derive(Debug)]
pub enum AppendError {
    /// The stream does not have the expected version, so nothing was written.
    Conflict {
        /// The number of events in the stream.
        current_version: i64,
    },
    /// SQLite failed.
    Database(Error),
}

impl EventLog {
    /// Opens the log in a file, creating it if needed. Several processes may open the same file.
    ///
    /// # Errors
    ///
    /// If the file cannot be opened or is not a SQLite database, or if the log has a format that
    /// this version does not know.
    pub fn open(path: impl AsRef<Path>) -> Result<Self> {
        let mut writer = connect(path.as_ref())?;
        writer.execute_batch("PRAGMA synchronous = FULL")?;
        create_table_if_missing(&mut writer)?;
        enable_wal(&writer)?;

        let is_file = writer.path().is_some_and(|path| !path.is_empty());
        let reader = if is_file { Some(connect(path.as_ref())?) } else { None };

        let shared = Shared {
            writer: Mutex::new(writer),
            reader: reader.map(Mutex::new),
            appends: Mutex::new(0),
            appended: Condvar::new(),
        };
        Ok(Self { shared: Arc::new(shared) })
    }

    /// Appends events to a stream, provided that it has exactly `expected_version` events so far.
    ///
    /// When this returns `Ok`, all the events are on disk.
    ///
    /// # Errors
    ///
    /// [`AppendError::Conflict`] if the stream has a different version. Nothing was written, so
    /// read the stream and decide again.
    ///
    /// [`AppendError::Database`] if SQLite fails, or another process keeps the file locked for 10
    /// seconds.
    pub fn append(
        &self,
        stream: &str,
        expected_version: i64,
        bodies: &[&str],
    ) -> Result<(), AppendError> {
        let mut writer = self.shared.writer.lock();
        // This takes the write lock right away, so the version cannot change after the check.
        let transaction = writer.transaction_with_behavior(TransactionBehavior::Immediate)?;
        check_format(&transaction)?;

        let current_version: i64 =
            transaction.prepare_cached(CURRENT_VERSION)?.query_row([stream], |row| row.get(0))?;
        if current_version != expected_version {
            return Err(AppendError::Conflict { current_version });
        }

        for (version, body) in (expected_version + 1..).zip(bodies) {
            transaction.prepare_cached(INSERT)?.execute(params![stream, version, body])?;
        }
        transaction.commit()?;

        *self.shared.appends.lock() += 1;
        self.shared.appended.notify_all();
        Ok(())
    }

    /// Returns all events of one stream, oldest first.
    ///
    /// # Errors
    ///
    /// If SQLite fails.
    pub fn read_stream(&self, stream: &str) -> Result<Vec<Event>> {
        self.query(READ_STREAM, stream)
    }

    /// Returns up to 1,000 events that follow `position`. Pass 0 to start at the beginning.
    ///
    /// If there are none, this blocks until one is appended. After `timeout` it returns an empty
    /// list.
    ///
    /// # Errors
    ///
    /// If SQLite fails.
    pub fn read_after(&self, position: i64, timeout: Duration) -> Result<Vec<Event>> {
        let start = Instant::now();
        loop {
            let appends_before = *self.shared.appends.lock();
            let events = self.query(READ_AFTER, position)?;
            let remaining = timeout.saturating_sub(start.elapsed());
            if !events.is_empty() || remaining.is_zero() {
                return Ok(events);
            }

            // Polling is for other processes, which cannot write to a log that is not in a file.
            let is_file = self.shared.reader.is_some();
            let wait = if is_file { remaining.min(POLL_INTERVAL) } else { remaining };

            // An append during the query has already sent its notification, so do not wait for it.
            let mut appends = self.shared.appends.lock();
            if *appends == appends_before {
                self.shared.appended.wait_for(&mut appends, wait);
            }
        }
    }

    fn query(&self, sql: &str, parameter: impl ToSql) -> Result<Vec<Event>> {
        let connection = self.shared.reader.as_ref().unwrap_or(&self.shared.writer).lock();
        check_format(&connection)?;
        let mut statement = connection.prepare_cached(sql)?;
        statement.query_map([parameter], event_from_row)?.collect()
    }
}

impl From<Error> for AppendError {
    fn from(error: Error) -> Self {
        Self::Database(error)
    }
}

impl fmt::Display for AppendError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Conflict { current_version } => {
                write!(f, "the stream has version {current_version}: read it and decide again")
            }
            Self::Database(error) => write!(f, "the database failed: {error}"),
        }
    }
}

impl std::error::Error for AppendError {}

fn connect(path: &Path) -> Result<Connection> {
    let connection = Connection::open(path)?;
    connection.busy_timeout(BUSY_TIMEOUT)?;
    // On macOS, an ordinary `fsync` leaves the data in the drive's cache. The reader needs this too,
    // because the last connection to close copies the write-ahead log into the database file.
    connection.execute_batch("PRAGMA fullfsync = ON")?;
    Ok(connection)
}

fn create_table_if_missing(connection: &mut Connection) -> Result<()> {
    // If the format is unknown, this transaction is rolled back, so the file does not change.
    let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
    transaction.execute_batch(CREATE_VERSIONS)?;
    if !transaction.table_exists(None, "events")? {
        transaction.execute_batch(SCHEMA)?;
        transaction.execute(RECORD_VERSION, [FORMAT_VERSION])?;
    }
    check_format(&transaction)?;
    transaction.commit()
}

/// Switches the file to WAL mode, which lets readers run during a write.
fn enable_wal(connection: &Connection) -> Result<()> {
    let deadline = Instant::now() + BUSY_TIMEOUT;
    while let Err(error) = connection.execute_batch("PRAGMA journal_mode = WAL") {
        let is_busy = error.sqlite_error_code() == Some(ErrorCode::DatabaseBusy);
        if !is_busy || Instant::now() >= deadline {
            return Err(error);
        }
        // The pragma does not wait for another process's write lock, but a transaction does.
        connection.execute_batch("BEGIN IMMEDIATE; ROLLBACK")?;
    }
    Ok(())
}

/// Every call checks this, because a newer program may convert the file while this one has it open.
fn check_format(connection: &Connection) -> Result<()> {
    let mut statement = connection.prepare_cached(READ_VERSION)?;
    let found = match statement.query_row([], |row| row.get(0)).optional()? {
        Some(FORMAT_VERSION) => return Ok(()),
        Some(version) => format!("format version {version}"),
        None => "no format version".to_owned(),
    };
    let message = format!(
        "the table `events` has {found}, but this program only knows version {FORMAT_VERSION}: \
        run a program that matches the file, or convert it"
    );
    Err(Error::SqliteFailure(ffi::Error::new(ffi::SQLITE_MISMATCH), Some(message)))
}

fn event_from_row(row: &Row<'_>) -> Result<Event> {
    let millis: i64 = row.get("time")?;
    Ok(Event {
        position: row.get("position")?,
        stream: row.get("stream")?,
        version: row.get("version")?,
        time: UNIX_EPOCH + Duration::from_millis(millis as u64),
        body: row.get("body")?,
    })
}
