//! Transactions on SQLite or PostgreSQL, for the recipes `event-log`, `job-queue` and `lease`.
//!
//! A recipe describes its [`Table`], opens a [`Database`], and runs its statements in a
//! [`Transaction`]. A program that uses one of the recipes does not need to add this crate.
//!
//! Three rules let the transactions survive a pooler, a failover and a rolling deploy:
//!
//! - Behind a pooler such as pgbouncer, nothing outlives a transaction: no setting, no prepared
//!   statement and no lock. It can therefore give every transaction a different server connection.
//! - A connection is only reused after a commit. An error, a timeout or a cancellation closes it,
//!   which rolls back its transaction, and the next one looks for the current primary.
//! - Every transaction starts by checking the table's row in `format_versions`.
//!
//! Nothing here repeats a transaction that has failed, because only the recipe knows whether that
//! is safe. [`is_permanent`] tells it whether another attempt could succeed.
//!
//! # Examples
//!
//! ```no_run
//! use std::time::Duration;
//!
//! use sql_connection::{Access, Database, Table};
//!
//! # async fn example() -> Result<(), sqlx::Error> {
//! let table = Table {
//!     name: "notes".to_owned(),
//!     format_version: 1,
//!     schema: "CREATE TABLE notes (time BIGINT NOT NULL, body TEXT NOT NULL)",
//!     placeholders: &[],
//!     postgres_settings: "",
//! };
//! let database = Database::open("sqlite:notes.db", table, Duration::from_secs(5)).await?;
//!
//! let mut transaction = database.begin(Access::Write).await?;
//! transaction.query("INSERT INTO notes VALUES ({now}, $1)", &["buy milk"]).await?;
//! transaction.commit().await?;
//! # Ok(())
//! # }
//! ```

use std::sync::Mutex;
use std::time::Duration;
use std::{fmt, io};

use sqlx::any::{AnyRow, install_default_drivers};
use sqlx::{AnyConnection, AssertSqlSafe, Connection as _, Error, Executor as _, Row as _};
use tokio::time::{interval, timeout};

const OPEN_TIMEOUT: Duration = Duration::from_secs(10);
/// The number is arbitrary, but all processes that create tables must use the same one.
const CREATE_LOCK: i64 = 7879;

const NOW: Placeholder = Placeholder {
    word: "{now}",
    postgres: "CAST(extract(epoch FROM statement_timestamp()) * 1000 AS BIGINT)",
    sqlite: "CAST(unixepoch('subsec') * 1000 AS BIGINT)",
};

const RECORD_VERSION: &str = "
    CREATE TABLE IF NOT EXISTS format_versions (name TEXT PRIMARY KEY, version BIGINT NOT NULL);
    INSERT INTO format_versions VALUES ('{table}', {version}) ON CONFLICT DO NOTHING";
const READ_VERSION: &str = "SELECT version FROM format_versions WHERE name = '{table}'";

/// Returns the reason why a PostgreSQL server could lose a commit, if there is one.
const FIND_UNSAFE_SETTING: &str = "
    SELECT CASE
        WHEN current_setting('transaction_read_only') = 'on' THEN
            'the database is read-only: connect to the primary'
        WHEN current_setting('fsync') = 'off' THEN
            'a power failure would lose commits: set fsync = on'
        WHEN current_setting('synchronous_commit') = 'off' THEN
            'a crash would lose commits: set synchronous_commit = on'
        WHEN current_setting('cookbook.allow_asynchronous_standby', true) = 'on' THEN NULL
        WHEN (current_setting('synchronous_standby_names') = ''
            OR current_setting('synchronous_commit') = 'local')
        AND EXISTS (
            SELECT 1 FROM pg_stat_replication
            WHERE application_name <> 'pg_basebackup' AND NOT EXISTS (
                SELECT 1 FROM pg_replication_slots WHERE active_pid = pid AND slot_type = 'logical'
            )
        ) THEN
            'a failover would lose commits: set synchronous_standby_names and '
            'synchronous_commit = on, or accept the risk by adding '
            'options[cookbook.allow_asynchronous_standby]=on to the query of the URL. Behind '
            'a pooler, a superuser has to run '
            'ALTER DATABASE name SET cookbook.allow_asynchronous_standby = on'
    END";

/// Returns a row if the server can set `tcp_user_timeout`, which needs Linux. Any other server
/// leaves it at 0 and logs the attempt, so this runs only once.
const TRY_USER_TIMEOUT: &str = "
    SELECT 1 FROM pg_settings
    WHERE CASE WHEN name = 'tcp_user_timeout' THEN set_config(name, '10s', true) <> '0' END";

/// Makes the server close an idle connection whose client has vanished, which would take hours.
///
/// These settings last for the session, so they must not reach the connections of a pooler. sqlx
/// sends `extra_float_digits` when it logs in, and a pooler does not pass that on.
const WATCH_SESSION: &str = "
    SELECT set_config(option, value, false)
    FROM (VALUES ('tcp_keepalives_idle', '5s'), ('tcp_keepalives_interval', '1s'),
        ('tcp_user_timeout', '10s')) AS options (option, value)
    WHERE (option <> 'tcp_user_timeout' OR {has_user_timeout})
        AND (SELECT source FROM pg_settings WHERE name = 'extra_float_digits') = 'client'";

/// SQLite's primary result codes for a database that another connection is using.
const SQLITE_LOCK_CODES: [u32; 2] = [
    5,  // SQLITE_BUSY: another connection has locked the database.
    15, // SQLITE_PROTOCOL: the connection kept losing the race for a lock.
];

/// SQLite's primary result codes for errors that may go away if the caller tries again.
const TRANSIENT_SQLITE_CODES: [u32; 8] = [
    5,  // SQLITE_BUSY: another connection has locked the database.
    6,  // SQLITE_LOCKED: another statement has locked a table.
    7,  // SQLITE_NOMEM: memory ran out.
    9,  // SQLITE_INTERRUPT: the statement was interrupted.
    10, // SQLITE_IOERR: the operating system reported an I/O error.
    13, // SQLITE_FULL: the disk is full.
    14, // SQLITE_CANTOPEN: a file could not be opened.
    15, // SQLITE_PROTOCOL: the connection kept losing the race for a lock.
];

/// The classes of PostgreSQL errors that may go away if the caller tries again. The class is the
/// first two characters of an error's SQLSTATE code.
const TRANSIENT_SQLSTATE_CLASSES: [&str; 7] = [
    "08", // Connection exception: the connection failed or was lost.
    "25", // Invalid transaction state, such as a write on a read-only server.
    "40", // Transaction rollback, such as after a deadlock.
    "53", // Insufficient resources: disk space, memory or connections ran out.
    "55", // Object not in prerequisite state, such as an unavailable lock.
    "57", // Operator intervention, such as a statement timeout or a shutdown.
    "58", // System error, such as an I/O error.
];

/// The table that a recipe keeps its data in.
#[derive(Debug)]
pub struct Table {
    /// The table's name. It replaces `{table}` in statements, so it must be safe without quotes.
    pub name: String,
    /// Increase this with every change that an older program would misunderstand.
    pub format_version: i64,
    /// The statements that create the table and its indexes.
    pub schema: &'static str,
    /// The words to replace in statements, in addition to `{table}` and `{now}`.
    pub placeholders: &'static [Placeholder],
    /// `SET LOCAL` statements for every transaction on PostgreSQL. Each must end with a semicolon.
    pub postgres_settings: &'static str,
}

/// A word in a statement that is replaced by each backend's own syntax.
#[derive(Debug)]
pub struct Placeholder {
    /// The text to replace, wherever it occurs.
    pub word: &'static str,
    /// Its replacement on PostgreSQL.
    pub postgres: &'static str,
    /// Its replacement on SQLite.
    pub sqlite: &'static str,
}

/// What a transaction is going to do. On SQLite, writers take turns.
#[derive(Clone, Copy, Debug)]
pub enum Access {
    /// It only reads.
    Read,
    /// It may write.
    Write,
}

/// One table in a database, and the idle connections to it.
pub struct Database {
    url: String,
    table: Table,
    is_postgres: bool,
    /// Whether the server supports `tcp_user_timeout`.
    has_user_timeout: bool,
    /// How long connecting, or any one statement, may take.
    timeout: Duration,
    idle: Mutex<Vec<AnyConnection>>,
}

/// An open transaction. Dropping it closes the connection, which rolls it back.
#[derive(Debug)]
pub struct Transaction<'a> {
    database: &'a Database,
    connection: AnyConnection,
}

impl Database {
    /// Checks the server's settings and the table's format, and creates the table if it is missing.
    ///
    /// `url` is `sqlite:app.db` or `postgres://user:password@host/database`. `timeout` is how long
    /// connecting, or any one statement, may take once the database is open.
    ///
    /// # Errors
    ///
    /// If the database is unavailable, if its settings would let it lose commits, or if the table
    /// has another format version.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn open(url: &str, table: Table, timeout: Duration) -> Result<Self, Error> {
        install_default_drivers();
        let is_postgres = url.starts_with("postgres");
        let mut url = url.to_owned();
        if !is_postgres && !url.contains('?') {
            // This makes SQLite create the file if it is missing.
            url += "?mode=rwc";
        }
        let database = Self {
            url,
            table,
            is_postgres,
            has_user_timeout: false,
            timeout: OPEN_TIMEOUT,
            idle: Mutex::default(),
        };

        let mut transaction = database.connect().await?;
        transaction.query(&database.begin_statement(Access::Write), &[]).await?;
        let mut has_user_timeout = false;
        if is_postgres {
            transaction.check_settings().await?;
            has_user_timeout = !transaction.query(TRY_USER_TIMEOUT, &[]).await?.is_empty();
        }
        transaction.create_table_if_missing().await?;
        transaction.query("COMMIT", &[]).await?;
        if is_postgres {
            transaction.watch_session(has_user_timeout).await?;
        } else {
            with_timeout(OPEN_TIMEOUT, transaction.enable_wal()).await?;
        }

        let idle = Mutex::new(vec![transaction.connection]);
        Ok(Self { has_user_timeout, timeout, idle, ..database })
    }

    /// Starts a transaction, unless the table has been converted to another format since `open`.
    ///
    /// It opens a new connection if none is idle, so the caller must limit how many transactions
    /// run at once.
    ///
    /// # Errors
    ///
    /// If the database fails or times out, if the server is a standby, or if the table has another
    /// format version.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn begin(&self, access: Access) -> Result<Transaction<'_>, Error> {
        let idle = self.idle.lock().unwrap().pop();
        if let Some(connection) = idle {
            let mut transaction = Transaction { database: self, connection };
            match transaction.begin(access).await {
                Ok(()) => return Ok(transaction),
                Err(error) if is_permanent(&error) => return Err(error),
                // The other idle connections lead to the same server, which may be gone.
                Err(_) => self.idle.lock().unwrap().clear(),
            }
        }

        let mut transaction = self.connect().await?;
        transaction.begin(access).await?;
        Ok(transaction)
    }

    /// Opens a new connection, on which the caller must still run `BEGIN`.
    ///
    /// It is already wrapped in a [`Transaction`] so that [`Transaction::query`] can be used.
    async fn connect(&self) -> Result<Transaction<'_>, Error> {
        let connection = with_timeout(self.timeout, AnyConnection::connect(&self.url)).await?;
        let mut transaction = Transaction { database: self, connection };
        if self.is_postgres {
            transaction.watch_session(self.has_user_timeout).await?;
        } else {
            transaction.query("PRAGMA synchronous = FULL", &[]).await?;
            // On macOS, an ordinary `fsync` leaves the data in the drive's cache.
            transaction.query("PRAGMA fullfsync = ON", &[]).await?;
        }
        Ok(transaction)
    }

    fn begin_statement(&self, access: Access) -> String {
        if !self.is_postgres {
            return match access {
                Access::Read => "BEGIN;".to_owned(),
                Access::Write => "BEGIN IMMEDIATE;".to_owned(),
            };
        }

        // A client that is paused while it holds a lock is disconnected before the others give up.
        let statement_timeout = self.timeout.as_millis().min(i32::MAX as u128);
        let idle_timeout = (statement_timeout / 2).max(1_000);
        // With a stricter isolation level, which may be the server's default, a statement that has
        // waited for a lock would not see what the previous holder wrote.
        let mut statements = format!(
            "BEGIN ISOLATION LEVEL READ COMMITTED;
            SET LOCAL statement_timeout = {statement_timeout};
            SET LOCAL idle_in_transaction_session_timeout = {idle_timeout};"
        );
        // Neither timeout stops a server that is sending rows into a dead network.
        if self.has_user_timeout {
            statements += &format!("SET LOCAL tcp_user_timeout = {idle_timeout};");
        }
        statements
    }

    fn check_version(&self, found: Option<i64>) -> Result<(), Error> {
        let Table { name, format_version, .. } = &self.table;
        let message = match found {
            Some(version) if version == *format_version => return Ok(()),
            Some(version) => format!(
                "the table `{name}` has format version {version}, but this program only knows \
                version {format_version}: run a program that matches the table"
            ),
            None => format!(
                "the table `{name}` has no format version, so it belongs to another program or \
                to an older one: convert it, or use another database"
            ),
        };
        Err(Error::Configuration(message.into()))
    }
}

impl Transaction<'_> {
    /// Runs a statement with `$1`, `$2` and so on, or several statements without parameters.
    ///
    /// `{table}` stands for the table's name, and `{now}` for the database's time in milliseconds
    /// since 1970. The table's own placeholders are replaced too.
    ///
    /// # Errors
    ///
    /// If the statement fails or times out. Drop the transaction in that case.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the statement may still run, so drop the transaction too.
    pub async fn query(
        &mut self,
        statement: &str,
        parameters: &[&str],
    ) -> Result<Vec<AnyRow>, Error> {
        let Database { table, is_postgres, timeout, .. } = self.database;
        let mut statement = statement.replace("{table}", &table.name);
        for Placeholder { word, postgres, sqlite } in table.placeholders.iter().chain([&NOW]) {
            statement = statement.replace(word, if *is_postgres { postgres } else { sqlite });
        }

        let rows = if parameters.is_empty() {
            self.connection.fetch_all(sqlx::raw_sql(AssertSqlSafe(statement)))
        } else {
            // A persistent statement would stay prepared on one of the pooler's connections.
            let mut query = sqlx::query(AssertSqlSafe(statement)).persistent(!is_postgres);
            for parameter in parameters {
                query = query.bind(*parameter);
            }
            self.connection.fetch_all(query)
        };
        with_timeout(*timeout, rows).await
    }

    /// Waits until no other writing transaction holds the lock with this number, and takes it.
    ///
    /// On SQLite this does nothing, because writers already take turns.
    ///
    /// # Errors
    ///
    /// If the database fails or times out. Drop the transaction in that case.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the lock may still be taken, so drop the transaction too.
    pub async fn lock(&mut self, number: i64) -> Result<(), Error> {
        if self.database.is_postgres {
            self.query(&format!("SELECT 1 FROM pg_advisory_xact_lock({number})"), &[]).await?;
        }
        Ok(())
    }

    /// Commits, and keeps the connection for another transaction.
    ///
    /// # Errors
    ///
    /// If the database fails or times out. The transaction may or may not have been committed.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the transaction may or may not be committed.
    pub async fn commit(mut self) -> Result<(), Error> {
        self.query("COMMIT", &[]).await?;
        self.database.idle.lock().unwrap().push(self.connection);
        Ok(())
    }

    /// Runs `BEGIN`, and checks the server's role and the table's format in the same round trip.
    async fn begin(&mut self, access: Access) -> Result<(), Error> {
        let database = self.database;
        let mut statements = database.begin_statement(access);
        if database.is_postgres {
            statements += database.table.postgres_settings;
            statements += "SELECT 1 AS is_standby WHERE pg_is_in_recovery();";
        }
        let rows = self.query(&(statements + READ_VERSION), &[]).await?;

        // The rows of all statements arrive in one list. The `is_standby` query returns a row only
        // on a standby, and runs before `READ_VERSION`, so the first row's column name tells which
        // of the two it came from.
        let Some(row) = rows.first() else { return database.check_version(None) };
        if row.try_column("is_standby").is_ok() {
            // It may be about to be promoted, but until then its data can be out of date.
            return Err(io::Error::other("the server is a standby").into());
        }
        database.check_version(row.try_get("version")?)
    }

    async fn watch_session(&mut self, has_user_timeout: bool) -> Result<(), Error> {
        let statement = WATCH_SESSION.replace("{has_user_timeout}", &has_user_timeout.to_string());
        self.query(&statement, &[]).await?;
        Ok(())
    }

    async fn check_settings(&mut self) -> Result<(), Error> {
        let rows = self.query(FIND_UNSAFE_SETTING, &[]).await?;
        match rows[0].try_get::<Option<String>, _>(0)? {
            Some(message) => Err(Error::Configuration(message.into())),
            None => Ok(()),
        }
    }

    /// Creates the table unless it exists, and then checks its format version.
    ///
    /// It looks for the table first, because even `IF NOT EXISTS` needs the permission to create.
    async fn create_table_if_missing(&mut self) -> Result<(), Error> {
        let table = &self.database.table;
        // Processes that start together take turns. On SQLite, `BEGIN IMMEDIATE` has done that.
        self.lock(CREATE_LOCK).await?;

        if !self.has_table(&table.name).await? {
            let version = table.format_version.to_string();
            self.query(&RECORD_VERSION.replace("{version}", &version), &[]).await?;
            self.query(table.schema, &[]).await?;
        }

        if !self.has_table("format_versions").await? {
            return self.database.check_version(None);
        }
        let rows = self.query(READ_VERSION, &[]).await?;
        let version = rows.first().map(|row| row.try_get("version")).transpose()?;
        self.database.check_version(version)
    }

    async fn has_table(&mut self, name: &str) -> Result<bool, Error> {
        let statement = if self.database.is_postgres {
            "SELECT 1 FROM pg_class WHERE relname = $1 AND pg_table_is_visible(oid)"
        } else {
            "SELECT 1 FROM sqlite_schema WHERE name = $1"
        };
        let rows = self.query(statement, &[name]).await?;
        Ok(!rows.is_empty())
    }

    /// Lets SQLite read during a write. The statement ignores the busy timeout, so it fails while
    /// another process is opening the same new file.
    async fn enable_wal(&mut self) -> Result<(), Error> {
        let mut retries = interval(Duration::from_millis(10));
        loop {
            retries.tick().await;
            match self.query("PRAGMA journal_mode = WAL", &[]).await {
                Ok(_) => return Ok(()),
                Err(error) if is_locked(&error) => {}
                Err(error) => return Err(error),
            }
        }
    }
}

/// Leaves out the URL, which may contain a password.
impl fmt::Debug for Database {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Database").field("table", &self.table.name).finish_non_exhaustive()
    }
}

/// Returns whether trying again is pointless, as with a missing permission or a violated
/// constraint.
///
/// Outages, failovers, lock conflicts and full disks are temporary, so it returns `false` for them.
pub fn is_permanent(error: &Error) -> bool {
    let Error::Database(error) = error else {
        return matches!(error, Error::Configuration(_) | Error::ColumnDecode { .. });
    };
    let code = error.code().unwrap_or_default();

    if error.try_downcast_ref::<sqlx::sqlite::SqliteError>().is_some() {
        !TRANSIENT_SQLITE_CODES.contains(&primary_code(&code))
    } else {
        !TRANSIENT_SQLSTATE_CLASSES.iter().any(|class| code.starts_with(class))
    }
}

/// Returns whether SQLite has failed only because another connection is using the database.
fn is_locked(error: &Error) -> bool {
    let Error::Database(error) = error else { return false };
    SQLITE_LOCK_CODES.contains(&primary_code(&error.code().unwrap_or_default()))
}

/// SQLite reports an extended result code, whose low byte is the primary code.
fn primary_code(extended_code: &str) -> u32 {
    extended_code.parse::<u32>().unwrap_or_default() & 0xff
}

async fn with_timeout<T>(
    limit: Duration,
    operation: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    timeout(limit, operation).await.map_err(io::Error::from)?
}
