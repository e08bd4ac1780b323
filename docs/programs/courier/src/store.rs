//! Reads from and writes to the database, which is either SQLite or PostgreSQL.
//!
//! Writes go through the job queue, which combines all concurrent ones into one transaction. Reads
//! use a pool of connections. No setting or prepared statement outlives its transaction, so the
//! connections also work behind a pooler such as pgbouncer.

use std::mem;
use std::num::ParseIntError;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use futures_util::future::try_join_all;
use job_queue::database::JobQueue;
use pool::Pool;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use sqlx::any::{AnyRow, install_default_drivers};
use sqlx::{AnyConnection, AssertSqlSafe, Connection as _, Error, Executor as _, Row as _};
use tokio::time::timeout;

use crate::worker::{Job, QUEUE_POLICY};

/// Increase this with every change to the tables or jobs that an older program would misunderstand.
const FORMAT_VERSION: i64 = 1;
/// The PostgreSQL advisory lock for creating tables. The job queue takes the same one, because it
/// also creates `format_versions`.
const CREATE_LOCK: i64 = 7879;
const READ_VERSION: &str = "SELECT version FROM format_versions WHERE name = 'courier'";
const TIMEOUT: Duration = Duration::from_secs(10);
/// The number of connections in the pool for reads.
const READERS: usize = 4;
/// A batch ends at one of these limits. A larger one might time out every time.
const MAX_BATCH_ROWS: usize = 200;
pub(crate) const MAX_BATCH_BYTES: usize = 1_000_000;

/// A word in a statement that stands for different SQL on each backend.
struct Placeholder {
    word: &'static str,
    postgres: &'static str,
    sqlite: &'static str,
}

const PLACEHOLDERS: [Placeholder; 4] = [
    Placeholder {
        word: "{auto_number}",
        postgres: "BIGSERIAL PRIMARY KEY",
        sqlite: "INTEGER PRIMARY KEY AUTOINCREMENT",
    },
    Placeholder {
        word: "{random}",
        postgres: "gen_random_uuid()",
        sqlite: "(lower(hex(randomblob(16))))",
    },
    Placeholder { word: "{array}", postgres: "json_build_array", sqlite: "json_array" },
    // A table with the elements of the JSON array `$1`, in the column `value`.
    Placeholder {
        word: "{elements}",
        postgres: "json_array_elements_text(CAST($1 AS json))",
        sqlite: "json_each($1)",
    },
];

/// Starts a transaction. It forces the use of indexes, because the planner's statistics may date
/// from when the tables were empty.
const BEGIN_POSTGRES: &str = "
    BEGIN ISOLATION LEVEL READ COMMITTED;
    SET LOCAL statement_timeout = 5000;
    SET LOCAL idle_in_transaction_session_timeout = 10000;
    SET LOCAL enable_seqscan = off;
    SET LOCAL jit = off;";

/// The database that holds the outbox, the deliveries and the job queue.
pub(crate) struct Store {
    pub(crate) queue: JobQueue<Job>,
    readers: Pool<Connection, anyhow::Error>,
    is_postgres: bool,
}

/// A column that was read with [`Store::bytes`].
#[derive(Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Bytes(pub(crate) Vec<u8>);

impl Bytes {
    pub(crate) fn to_text(&self) -> String {
        String::from_utf8_lossy(&self.0).into_owned()
    }
}

impl TryFrom<String> for Bytes {
    type Error = ParseIntError;

    fn try_from(hex: String) -> Result<Self, ParseIntError> {
        let byte = |index: usize| u8::from_str_radix(&hex[2 * index..2 * index + 2], 16);
        (0..hex.len() / 2).map(byte).collect::<Result<_, _>>().map(Self)
    }
}

/// An `INSERT` for a [`Batch`], in the syntax of each backend.
#[derive(Clone, Copy)]
pub(crate) struct BatchInsert {
    pub(crate) postgres: &'static str,
    pub(crate) sqlite: &'static str,
}

/// Completes an `INSERT .. SELECT` that reads each row from the JSON column `item.value`.
macro_rules! batch_insert {
    ($insert:literal) => {
        $crate::store::BatchInsert {
            postgres: concat!(
                $insert,
                " FROM ROWS AS batch, json_array_elements(batch.value) AS item",
                " ON CONFLICT DO NOTHING"
            ),
            sqlite: concat!(
                $insert,
                " FROM ROWS AS batch, json_each(batch.value) AS item",
                " WHERE true ON CONFLICT DO NOTHING"
            ),
        }
    };
}
pub(crate) use batch_insert;

/// Inserts rows in order. After an error, those that were inserted are a prefix of all rows.
///
/// Concurrent calls to [`Store::write`] do not guarantee that, because each can fail by itself.
pub(crate) struct Batch<'a> {
    store: &'a Store,
    statement: &'static str,
    rows: Vec<Value>,
    bytes: usize,
}

impl Store {
    /// Opens the file or URL `location`, and creates the tables if they are missing.
    pub(crate) async fn open(location: &str) -> anyhow::Result<Self> {
        install_default_drivers();
        let is_postgres = is_postgres(location);
        let url =
            if is_postgres { location.to_owned() } else { format!("sqlite:{location}?mode=rwc") };

        let prepare = async { Connection::open(url.clone()).await?.create_tables().await };
        timeout(TIMEOUT, prepare).await.context("the database does not respond")??;
        let queue = JobQueue::open(&url, "courier", QUEUE_POLICY).await?;

        let connect = move || Connection::open(url.clone());
        // Idle connections are reused without a check, and any error discards the connection.
        let readers = Pool::new(READERS, connect, async |connection| Some(connection), |_| true);
        Ok(Self { queue, readers, is_postgres })
    }

    /// Runs a statement as [`JobQueue::write`] does. After an error, it may or may not have run.
    pub(crate) async fn write(&self, statement: &'static str, row: Value) -> anyhow::Result<()> {
        Ok(self.queue.write(statement, row).await?)
    }

    /// Runs a statement for each row, in any order.
    pub(crate) async fn write_all(
        &self,
        statement: &'static str,
        rows: Vec<Value>,
    ) -> anyhow::Result<()> {
        try_join_all(rows.into_iter().map(|row| self.write(statement, row))).await?;
        Ok(())
    }

    pub(crate) fn batch(&self, insert: BatchInsert) -> Batch<'_> {
        let statement = if self.is_postgres { insert.postgres } else { insert.sqlite };
        Batch { store: self, statement, rows: Vec::new(), bytes: 0 }
    }

    /// Returns an SQL expression that reads at most `limit` bytes of a column as [`Bytes`].
    ///
    /// The bytes are transferred in hexadecimal, because SQLite lets an application store invalid
    /// UTF-8 in a text column, and reading that as text would fail.
    pub(crate) fn bytes(&self, column: &str, limit: usize) -> String {
        if self.is_postgres {
            format!("encode(substr(convert_to({column}, 'UTF8'), 1, {limit}), 'hex')")
        } else {
            format!("iif({column} IS NULL, NULL, hex(substr(CAST({column} AS BLOB), 1, {limit})))")
        }
    }

    /// Runs `SELECT columns FROM table clauses`, and converts each row into a `T`.
    ///
    /// `clauses` is the rest of the query, such as `WHERE .. ORDER BY ..`, and may be empty. Each
    /// row is read as a JSON array, so the columns become the fields of `T` by position.
    pub(crate) async fn read<T: DeserializeOwned>(
        &self,
        columns: &str,
        table: &str,
        clauses: &str,
        parameters: &[&str],
    ) -> anyhow::Result<Vec<T>> {
        let statement = format!("SELECT CAST({{array}}({columns}) AS TEXT) FROM {table} {clauses}");
        let read = self.readers.run(async |reader| reader.read(&statement, parameters).await);
        let rows = timeout(TIMEOUT, read).await.context("the database does not respond")??;
        rows.iter().map(|row| Ok(serde_json::from_str(row.try_get(0)?)?)).collect()
    }
}

impl Batch<'_> {
    /// Adds a row that has a `body`, and inserts the collected rows if the batch is full.
    pub(crate) async fn push(&mut self, row: Value) -> anyhow::Result<()> {
        self.bytes += row["body"].as_str().map_or(0, str::len);
        self.rows.push(row);
        if self.rows.len() >= MAX_BATCH_ROWS || self.bytes >= MAX_BATCH_BYTES {
            self.flush().await?;
        }
        Ok(())
    }

    /// Inserts the rows that have been collected so far.
    pub(crate) async fn flush(&mut self) -> anyhow::Result<()> {
        let rows = mem::take(&mut self.rows);
        self.bytes = 0;
        if rows.is_empty() {
            return Ok(());
        }
        self.store.write(self.statement, Value::Array(rows)).await
    }
}

pub(crate) fn is_postgres(location: &str) -> bool {
    location.starts_with("postgres://") || location.starts_with("postgresql://")
}

/// A connection to either backend.
///
/// After an error or a cancellation, the pool drops it, which ends its transaction.
struct Connection {
    inner: AnyConnection,
    is_postgres: bool,
}

impl Connection {
    async fn open(url: String) -> anyhow::Result<Self> {
        let inner = AnyConnection::connect(&url).await?;
        Ok(Self { inner, is_postgres: is_postgres(&url) })
    }

    /// Runs a query in a transaction that first checks the format version.
    async fn read(&mut self, statement: &str, parameters: &[&str]) -> anyhow::Result<Vec<AnyRow>> {
        // A PostgreSQL standby may lag behind, and lack the row that a job refers to. On a standby,
        // `NOT pg_is_in_recovery()` hides the version row, so that `check_version` fails.
        let begin = if self.is_postgres {
            format!("{BEGIN_POSTGRES} {READ_VERSION} AND NOT pg_is_in_recovery()")
        } else {
            format!("BEGIN; {READ_VERSION}")
        };
        check_version(&self.query(&begin, &[]).await?)?;
        let rows = self.query(statement, parameters).await?;
        self.query("COMMIT", &[]).await?;
        Ok(rows)
    }

    async fn create_tables(mut self) -> anyhow::Result<()> {
        if self.is_postgres {
            let begin =
                format!("{BEGIN_POSTGRES} SELECT 1 FROM pg_advisory_xact_lock({CREATE_LOCK})");
            self.query(&begin, &[]).await?;
        } else {
            self.query("BEGIN IMMEDIATE", &[]).await?;
        }

        if !self.has_table("courier_deliveries").await? {
            ensure!(
                !self.has_table("courier_jobs").await?,
                "it was written by an older courier: let that deliver its messages, and then drop \
                its tables or use another store"
            );
            let record_version = format!(
                "CREATE TABLE IF NOT EXISTS format_versions
                    (name TEXT PRIMARY KEY, version BIGINT NOT NULL);
                INSERT INTO format_versions VALUES ('courier', {FORMAT_VERSION})
                    ON CONFLICT DO NOTHING"
            );
            self.query(&record_version, &[]).await?;
            self.query(include_str!("../tables.sql").trim(), &[]).await?;
        }

        check_version(&self.query(READ_VERSION, &[]).await?)?;
        self.query("COMMIT", &[]).await?;
        Ok(self.inner.close().await?)
    }

    async fn has_table(&mut self, name: &str) -> Result<bool, Error> {
        let statement = if self.is_postgres {
            "SELECT 1 FROM pg_class WHERE relname = $1 AND pg_table_is_visible(oid)"
        } else {
            "SELECT 1 FROM sqlite_schema WHERE name = $1"
        };
        let rows = self.query(statement, &[name]).await?;
        Ok(!rows.is_empty())
    }

    /// Runs a statement with `$1`, `$2` and so on, or several statements without parameters.
    async fn query(&mut self, statement: &str, parameters: &[&str]) -> Result<Vec<AnyRow>, Error> {
        let mut statement = statement.to_owned();
        for Placeholder { word, postgres, sqlite } in PLACEHOLDERS {
            statement = statement.replace(word, if self.is_postgres { postgres } else { sqlite });
        }
        if parameters.is_empty() {
            return self.inner.fetch_all(sqlx::raw_sql(AssertSqlSafe(statement))).await;
        }

        // A persistent statement would stay prepared on one of the pooler's connections.
        let mut query = sqlx::query(AssertSqlSafe(statement)).persistent(!self.is_postgres);
        for parameter in parameters {
            query = query.bind(*parameter);
        }
        self.inner.fetch_all(query).await
    }
}

fn check_version(rows: &[AnyRow]) -> anyhow::Result<()> {
    let row = rows.first().context("the server is a standby, or has no format version")?;
    let version: i64 = row.try_get(0)?;
    ensure!(
        version == FORMAT_VERSION,
        "the tables have format version {version}, but this program only knows version \
        {FORMAT_VERSION}: run a courier that matches them"
    );
    Ok(())
}
