//! PostgreSQL as a participant, using `PREPARE TRANSACTION`.
//!
//! It works behind a pooler in transaction mode, such as pgbouncer, because it uses no prepared
//! statements and leaves no settings on a connection.
//!
//! # Interrupted waits for the standby
//!
//! A commit takes effect on the primary first, and then waits for the synchronous standby. If
//! `pg_cancel_backend` or `statement_timeout` ends that wait, the server cannot undo the commit, so
//! it reports success and only adds a warning. A failover could still lose that commit. The same
//! goes for `PREPARE TRANSACTION`. [`PostgresSession`] therefore turns the warning into an error.

use std::error::Error as _;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use native_tls::TlsConnector;
use postgres::config::{SslMode, TargetSessionAttrs};
use postgres::tls::{MakeTlsConnect, TlsConnect};
use postgres::{Client, Config, NoTls, SimpleQueryMessage, Socket};
use postgres_native_tls::MakeTlsConnector;

use super::database::{Database, Session};
use super::error::BoxError;

/// How long a server may be unreachable before its connections are given up.
const NETWORK_TIMEOUT: Duration = Duration::from_secs(10);

/// Undoes an operation's `SET` statements, which outlive its transaction. The encoding is set again
/// because a pooler's connections may have another default.
const RESET_SETTINGS: &str = "RESET SESSION AUTHORIZATION; RESET ALL; SET NAMES 'UTF8'";

/// The server's function that warns about an interrupted wait for the standby. The warning has no
/// error code of its own, and its text depends on the server's language.
const STANDBY_WAIT_ROUTINE: &str = "SyncRepWaitForLSN";

/// A PostgreSQL database that takes part in transactions.
///
/// An operation that waits three seconds for a lock fails, which breaks distributed deadlocks. It
/// can change that with `SET LOCAL lock_timeout`.
///
/// Only a synchronous standby may be promoted. Any other may lack a vote or a commit.
pub type Postgres = Database<PostgresSession>;

impl Postgres {
    /// Connects to a URL such as `postgres://user@host/database`.
    ///
    /// If the URL lists several hosts, the primary among them is used. With `?sslmode=require`, the
    /// connection uses TLS, and the server needs a certificate that the system trusts.
    ///
    /// # Errors
    ///
    /// If the URL is invalid, or [`new`](Self::new) fails.
    pub fn open(url: &str) -> Result<Self, BoxError> {
        let mut config: Config = url.parse()?;
        config.target_session_attrs(TargetSessionAttrs::ReadWrite);
        // By default it takes many minutes to notice that the primary's machine is gone.
        config.connect_timeout(NETWORK_TIMEOUT).tcp_user_timeout(NETWORK_TIMEOUT);
        config.keepalives_idle(NETWORK_TIMEOUT).keepalives_interval(NETWORK_TIMEOUT);

        if config.get_ssl_mode() == SslMode::Require {
            let tls = MakeTlsConnector::new(TlsConnector::new()?);
            Self::new(move || PostgresSession::connect(config.clone(), tls.clone()))
        } else {
            Self::new(move || PostgresSession::connect(config.clone(), NoTls))
        }
    }
}

/// A connection to PostgreSQL on which a write fails if its wait for the standby is interrupted.
pub struct PostgresSession {
    client: Client,
    wait_was_interrupted: Arc<AtomicBool>,
}

impl PostgresSession {
    /// Opens a connection for [`Postgres::new`]. This replaces the notice callback of `config`.
    ///
    /// # Errors
    ///
    /// If the server is unreachable or refuses the connection.
    pub fn connect<T>(mut config: Config, tls: T) -> Result<Self, BoxError>
    where
        T: MakeTlsConnect<Socket, Stream: Send, TlsConnect: Send> + Send + 'static,
        <T::TlsConnect as TlsConnect<Socket>>::Future: Send,
    {
        let wait_was_interrupted = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&wait_was_interrupted);
        // The client calls this during a query, on the thread that runs the query.
        config.notice_callback(move |notice| {
            tracing::info!("PostgreSQL reports {notice}");
            if notice.routine() == Some(STANDBY_WAIT_ROUTINE) {
                flag.store(true, Ordering::Relaxed);
            }
        });

        let client = config.connect(tls).map_err(|error| describe(&error))?;
        Ok(Self { client, wait_was_interrupted })
    }
}

impl fmt::Debug for PostgresSession {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PostgresSession").finish_non_exhaustive()
    }
}

impl Session for PostgresSession {
    const DATABASE_ID: &'static str =
        "SELECT oid FROM pg_database WHERE datname = current_database()";
    const LIST_PREPARED: &'static str = "
        DO $$ BEGIN
            IF pg_is_in_recovery() THEN RAISE 'the server is a standby: use the primary'; END IF;
        END $$;
        SELECT gid FROM pg_prepared_xacts";
    const CHECK_SETTINGS: &'static str = "
        SELECT 'set max_prepared_transactions above 0'
            WHERE current_setting('max_prepared_transactions') = '0'
        UNION ALL SELECT 'set fsync to on'
            WHERE current_setting('fsync') = 'off'
        UNION ALL SELECT 'set synchronous_commit to on'
            WHERE current_setting('synchronous_commit') NOT IN ('on', 'remote_apply')
        UNION ALL SELECT 'set client_min_messages to warning or lower for this role'
            WHERE current_setting('client_min_messages') = 'error'
            AND current_setting('synchronous_standby_names') <> ''
        UNION ALL SELECT 'set synchronous_standby_names, or if no standby will ever be promoted, '
                'run ALTER DATABASE name SET cookbook.allow_asynchronous_standby = on'
            WHERE current_setting('synchronous_standby_names') = ''
            AND current_setting('cookbook.allow_asynchronous_standby', true) IS DISTINCT FROM 'on'
            AND EXISTS (
                SELECT FROM pg_stat_replication JOIN pg_stat_activity USING (pid, application_name)
                -- Backups and logical replication are not standbys.
                WHERE application_name <> 'pg_basebackup' AND datid IS NULL
            )";
    const COMMIT: &'static str = "COMMIT PREPARED";
    const ABORT: &'static str = "ROLLBACK PREPARED";
    const OWNS_PREPARED: bool = false;

    fn run(&mut self, sql: &str) -> Result<Vec<String>, BoxError> {
        let result = self.client.simple_query(sql);
        let was_interrupted = self.wait_was_interrupted.swap(false, Ordering::Relaxed);
        let messages = result.map_err(|error| describe(&error))?;
        if was_interrupted {
            return Err("the wait for the synchronous standby was canceled".into());
        }

        let mut values = Vec::new();
        for message in messages {
            if let SimpleQueryMessage::Row(row) = message {
                let last_column = row.get(row.len() - 1);
                values.extend(last_column.map(str::to_owned));
            }
        }
        Ok(values)
    }

    fn prepare(&mut self, name: &str, operation: &str) -> Result<(), BoxError> {
        // Begin the transaction, and set `two_phase_commit.name` as a marker. A local setting ends
        // with its transaction, so if the marker is gone afterwards, the operation committed or
        // rolled back on its own.
        self.run(&format!(
            "BEGIN; SET LOCAL lock_timeout = '3s'; SET LOCAL two_phase_commit.name = '{name}'"
        ))?;
        self.run(operation)?;
        let marker = self.run("SELECT current_setting('two_phase_commit.name', true)")?;
        if marker != [name] {
            return Err("an operation must not contain BEGIN, COMMIT or ROLLBACK".into());
        }

        // Prepare the transaction and reset the settings in one request, because a pooler may hand
        // the connection to another client as soon as the request ends. The operation may have
        // turned warnings off, and `run` needs them.
        self.run(&format!(
            "SET LOCAL client_min_messages = warning; PREPARE TRANSACTION '{name}'; \
             {RESET_SETTINGS}"
        ))?;
        Ok(())
    }

    fn reset(&mut self) -> Result<(), BoxError> {
        self.run("DISCARD ALL")?;
        Ok(())
    }
}

/// Converts an error to a message that includes its cause, such as the server's own message.
/// `postgres::Error` does not display the cause.
fn describe(error: &postgres::Error) -> BoxError {
    match error.source() {
        Some(cause) => format!("{error}: {cause}").into(),
        None => error.to_string().into(),
    }
}
