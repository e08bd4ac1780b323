//! The schema, the statements, and a connection that runs them on PostgreSQL or SQLite.
//!
//! Some columns of the table `jobs` need an explanation:
//!
//! | column     | meaning                                                             |
//! |------------|---------------------------------------------------------------------|
//! | `key`      | The idempotency key.                                                |
//! | `line`     | The ordering key.                                                   |
//! | `handicap` | The priority's offset. The job with the lowest `id + handicap` runs. |
//! | `at`       | When the current state ends, in milliseconds since 1970.            |
//! | `since`    | When `at` was set, which reveals a clock that jumped backwards.     |
//! | `tries`    | The number of attempts that have started.                           |
//! | `token`    | The fencing token, which grows with every lease.                    |
//!
//! A job's `state` is one of these:
//!
//! | state    | meaning                                                       |
//! |----------|---------------------------------------------------------------|
//! | `behind` | It waits for an earlier job with the same ordering key.       |
//! | `away`   | It is leased or delayed until `at`.                           |
//! | `ready`  | It waits for a worker.                                        |
//! | `dead`   | It is in the dead-letter queue.                               |
//! | `done`   | It is finished, and kept until `at` for its idempotency key.  |
//!
//! All times come from the database's clock, so the clocks of the workers do not matter.

use std::time::Duration;

use sqlx::any::{AnyRow, install_default_drivers};
use sqlx::postgres::PgListener;
use sqlx::{AnyConnection, AssertSqlSafe, Connection as _, Error, Row as _};
use tokio::task::JoinSet;
use tokio::time::sleep;

/// A word in a statement that is replaced by each backend's own syntax.
struct Placeholder {
    word: &'static str,
    postgres: &'static str,
    sqlite: &'static str,
}

const PLACEHOLDERS: [Placeholder; 5] = [
    Placeholder {
        word: "NOW",
        // As a subquery, the clock is read only once, so comparisons with it can use an index.
        postgres: "(SELECT CAST(extract(epoch FROM clock_timestamp()) * 1000 AS BIGINT))",
        sqlite: "CAST(unixepoch('subsec') * 1000 AS BIGINT)",
    },
    Placeholder {
        word: "ROWS",
        postgres: "json_array_elements(CAST($1 AS json))",
        sqlite: "json_each($1)",
    },
    // SQLite has one writer at a time, so it needs no row locks.
    Placeholder { word: "SKIP LOCKED", postgres: "FOR UPDATE SKIP LOCKED", sqlite: "" },
    Placeholder {
        word: "AUTO_ID",
        postgres: "BIGSERIAL PRIMARY KEY",
        sqlite: "INTEGER PRIMARY KEY AUTOINCREMENT",
    },
    Placeholder { word: BEGIN, postgres: "BEGIN", sqlite: "BEGIN IMMEDIATE" },
];

/// Starts a transaction that is going to write.
pub(super) const BEGIN: &str = "BEGIN_WRITE";

const SCHEMA: [&str; 6] = [
    "CREATE TABLE IF NOT EXISTS jobs (
        id AUTO_ID,
        key TEXT UNIQUE,
        line TEXT,
        body TEXT NOT NULL,
        handicap BIGINT NOT NULL DEFAULT 100,
        state TEXT NOT NULL DEFAULT 'ready',
        at BIGINT NOT NULL DEFAULT 0,
        since BIGINT NOT NULL DEFAULT 0,
        tries BIGINT NOT NULL DEFAULT 0,
        token BIGINT NOT NULL DEFAULT 0
    )",
    "CREATE INDEX IF NOT EXISTS jobs_turn ON jobs ((id + handicap)) WHERE state = 'ready'",
    "CREATE INDEX IF NOT EXISTS jobs_away ON jobs (at) WHERE state = 'away'",
    "CREATE INDEX IF NOT EXISTS jobs_done ON jobs (at) WHERE state = 'done'",
    "CREATE INDEX IF NOT EXISTS jobs_behind ON jobs (line, id) WHERE state = 'behind'",
    // The database itself enforces that an ordering key has at most one active job.
    "CREATE UNIQUE INDEX IF NOT EXISTS jobs_first ON jobs (line) WHERE state IN ('ready', 'away')",
];

// The next five statements are run for callers. They return pairs of an input row's `id`, or
// 'null' if it has none, and an output for the caller that submitted the row.

/// Adds the jobs whose keys are new. SQLite needs the `WHERE` to parse the `ON CONFLICT`.
pub(super) const INSERT_JOBS: &str = "
    INSERT INTO jobs (key, line, body, handicap, state, at, since)
    SELECT value ->> 'key', value ->> 'line', value ->> 'body',
        CAST(value ->> 'handicap' AS BIGINT), value ->> 'state',
        NOW + CAST(value ->> 'delay' AS BIGINT), NOW
    FROM ROWS WHERE true
    ON CONFLICT DO NOTHING";

/// Updates the jobs whose fencing token is current. Only `done` applies to a job in any state, so
/// it can be repeated, and it still counts if the job has become a dead letter in the meantime.
pub(super) const UPDATE_JOBS: &str = "
    UPDATE jobs
    SET state = value ->> 'state',
        at = NOW + CAST(value ->> 'delay' AS BIGINT),
        since = NOW,
        tries = tries - CAST(value ->> 'refund' AS BIGINT)
    FROM ROWS
    WHERE jobs.id = CAST(value ->> 'id' AS BIGINT)
        AND token = CAST(value ->> 'token' AS BIGINT)
        AND (state IN ('ready', 'away') OR value ->> 'state' = 'done')
    RETURNING CAST(jobs.id AS TEXT), ''";

pub(super) const LIST_DEAD_LETTERS: &str =
    "SELECT 'null', body FROM jobs WHERE state = 'dead' ORDER BY id";

pub(super) const REPLAY_DEAD_LETTERS: &str = "
    UPDATE jobs SET tries = 0, state = CASE WHEN line IS NULL THEN 'ready' ELSE 'behind' END
    WHERE state = 'dead'";

pub(super) const DELETE_DEAD_LETTERS: &str =
    "DELETE FROM jobs WHERE state = 'dead' RETURNING 'null', body";

/// Ends the delays and leases that are over. Returns the ordering keys of new dead letters.
pub(super) const RELEASE_DUE_JOBS: &str = "
    WITH due AS MATERIALIZED (
        SELECT id AS job FROM jobs WHERE state = 'away' AND at <= NOW
        ORDER BY at LIMIT 1000 SKIP LOCKED
    )
    UPDATE jobs SET state = CASE WHEN tries < MAX_ATTEMPTS THEN 'ready' ELSE 'dead' END
    FROM due WHERE id = job
    RETURNING CASE WHEN state = 'dead' THEN line END";

/// Activates the oldest job of each given ordering key, unless the key has an active job.
///
/// The outer `state = 'behind'` is not redundant. While this statement waits for a row lock,
/// another process may activate that job and finish it, and it must not run again.
pub(super) const ADVANCE_ORDERING_KEYS: &str = "
    UPDATE jobs SET state = CASE WHEN at <= NOW THEN 'ready' ELSE 'away' END
    WHERE state = 'behind' AND id IN (
        SELECT (SELECT min(id) FROM jobs WHERE state = 'behind' AND line = value ->> 'line')
        FROM ROWS
        WHERE NOT EXISTS (
            SELECT 1 FROM jobs WHERE state IN ('ready', 'away') AND line = value ->> 'line'
        )
    )";

/// Leases up to `$1` jobs for `LEASE` milliseconds.
pub(super) const CLAIM_JOBS: &str = "
    WITH chosen AS MATERIALIZED (
        SELECT id AS job FROM jobs WHERE state = 'ready'
        ORDER BY id + handicap LIMIT CAST($1 AS BIGINT) SKIP LOCKED
    )
    UPDATE jobs
    SET state = 'away', at = NOW + LEASE, since = NOW, tries = tries + 1, token = token + 1
    FROM chosen WHERE id = job
    RETURNING id + handicap AS turn, id, tries, token, line, body";

pub(super) const DELETE_FINISHED_JOBS: &str = "
    DELETE FROM jobs WHERE id IN (
        SELECT id FROM jobs WHERE state = 'done' AND at <= NOW
        ORDER BY at LIMIT 10000 SKIP LOCKED
    )";

/// Restarts leases and delays that seem to begin in the future because the clock was set back.
pub(super) const CORRECT_FOR_CLOCK_JUMP: &str = "
    UPDATE jobs SET at = at - since + NOW, since = NOW
    WHERE state = 'away' AND since > NOW + 1000";

pub(super) const LIST_BLOCKED_KEYS: &str = "SELECT DISTINCT line FROM jobs WHERE state = 'behind'";

const MILLIS_UNTIL_NEXT_JOB: &str = "
    SELECT CASE
        WHEN EXISTS (SELECT 1 FROM jobs WHERE state = 'ready') THEN 0
        ELSE (SELECT at - NOW FROM jobs WHERE state = 'away' ORDER BY at LIMIT 1)
    END";

/// A connection to either backend. After an error, drop it and open a new one.
#[derive(Debug)]
pub(super) struct Connection {
    inner: AnyConnection,
    is_postgres: bool,
    /// Holds the task that listens for notifications, and aborts it when dropped.
    listener: JoinSet<Result<(), Error>>,
}

impl Connection {
    /// Connects and creates the table if needed. On PostgreSQL, `on_change` is called whenever a
    /// process announces that it has changed the table.
    pub(super) async fn open(
        url: &str,
        on_change: impl Fn() + Send + 'static,
    ) -> Result<Self, Error> {
        install_default_drivers();
        let is_postgres = url.starts_with("postgres");
        let mut url = url.to_owned();
        if !is_postgres && !url.contains('?') {
            // This makes SQLite create the file if it is missing.
            url += "?mode=rwc";
        }

        let inner = AnyConnection::connect(&url).await?;
        let mut connection = Self { inner, is_postgres, listener: JoinSet::new() };
        if is_postgres {
            connection.listener.spawn(listen(url, on_change));
            connection.configure_postgres().await?;
        } else {
            connection.configure_sqlite().await?;
        }

        connection.create_schema().await?;
        Ok(connection)
    }

    /// Runs a statement, with `parameter` as its `$1`.
    pub(super) async fn query(
        &mut self,
        statement: &str,
        parameter: Option<String>,
    ) -> Result<Vec<AnyRow>, Error> {
        let mut statement = statement.to_owned();
        for Placeholder { word, postgres, sqlite } in PLACEHOLDERS {
            statement = statement.replace(word, if self.is_postgres { postgres } else { sqlite });
        }

        let mut query = sqlx::query(AssertSqlSafe(statement));
        if let Some(parameter) = parameter {
            query = query.bind(parameter);
        }
        query.fetch_all(&mut self.inner).await
    }

    /// Returns how long it is until a job is due, or until it is time to check again.
    pub(super) async fn time_until_next_poll(&mut self) -> Result<Duration, Error> {
        // Another process can add a job at any time. PostgreSQL's notification may get lost, and
        // SQLite has none.
        let poll_interval = if self.is_postgres { 1_000 } else { 100 };

        let rows = self.query(MILLIS_UNTIL_NEXT_JOB, None).await?;
        let next_job: Option<i64> = rows[0].try_get(0)?;
        let wait = next_job.unwrap_or(poll_interval).clamp(0, poll_interval);
        Ok(Duration::from_millis(wait as u64))
    }

    pub(super) async fn notify_other_processes(&mut self) -> Result<(), Error> {
        if self.is_postgres {
            self.query("NOTIFY jobs", None).await?;
        }
        Ok(())
    }

    async fn configure_postgres(&mut self) -> Result<(), Error> {
        // The writer gives up after 5 seconds at most, and the server should release its locks too.
        self.query("SET statement_timeout = 5000", None).await?;
        self.query("SET idle_in_transaction_session_timeout = 5000", None).await?;
        // The planner's statistics may date from a moment when the queue was almost empty.
        self.query("SET enable_seqscan = off", None).await?;
        Ok(())
    }

    async fn configure_sqlite(&mut self) -> Result<(), Error> {
        // This statement ignores the busy timeout, so it fails if another process is opening the
        // same new file.
        loop {
            match self.query("PRAGMA journal_mode = WAL", None).await {
                Ok(_) => return Ok(()),
                Err(error) if error.to_string().contains("locked") => {
                    sleep(Duration::from_millis(10)).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    async fn create_schema(&mut self) -> Result<(), Error> {
        // An unrelated table named `jobs` fails this check, and then fails to be indexed below.
        let probe = self.query("SELECT since FROM jobs LIMIT 1", None).await;
        if probe.is_ok() {
            return Ok(());
        }

        self.query(BEGIN, None).await?;
        if self.is_postgres {
            // `IF NOT EXISTS` does not protect two processes that create the table at once.
            self.query("SELECT 1 FROM pg_advisory_xact_lock(7879)", None).await?;
        }
        for statement in SCHEMA {
            self.query(statement, None).await?;
        }
        self.query("COMMIT", None).await?;
        Ok(())
    }
}

/// Forwards notifications until an error occurs. After that, the writer relies on polling.
async fn listen(url: String, on_change: impl Fn()) -> Result<(), Error> {
    let mut listener = PgListener::connect(&url).await?;
    listener.listen("jobs").await?;
    loop {
        listener.recv().await?;
        on_change();
    }
}

/// Converts to milliseconds, at most about 35,000 years, so that sums cannot overflow in SQL.
pub(super) fn millis(duration: Duration) -> i64 {
    duration.as_millis().min(1 << 50) as i64
}
