//! PostgreSQL as a participant, using `PREPARE TRANSACTION`.
//!
//! It works behind a pooler in transaction mode, such as pgbouncer, because it uses no prepared
//! statements and leaves no settings on a connection.

use std::error::Error as _;
use std::time::Duration;

use native_tls::TlsConnector;
use postgres::config::{SslMode, TargetSessionAttrs};
use postgres::{Client, Config, NoTls, SimpleQueryMessage};
use postgres_native_tls::MakeTlsConnector;

use super::database::{Database, Session};
use super::error::BoxError;

/// How long a server may be unreachable before its connections are given up.
const NETWORK_TIMEOUT: Duration = Duration::from_secs(10);

/// Undoes an operation's `SET` statements, which outlive its transaction. The encoding is set again
/// because a pooler's connections may have another default.
const RESET_SETTINGS: &str = "RESET SESSION AUTHORIZATION; RESET ALL; SET NAMES 'UTF8'";

/// A PostgreSQL database that takes part in transactions.
///
/// An operation that waits three seconds for a lock fails, which breaks distributed deadlocks. It
/// can change that with `SET LOCAL lock_timeout`.
///
/// Only a synchronous standby may be promoted. Any other may lack a vote or a commit.
pub type Postgres = Database<Client>;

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
            Self::new(move || config.connect(tls.clone()).map_err(|error| describe(&error)))
        } else {
            Self::new(move || config.connect(NoTls).map_err(|error| describe(&error)))
        }
    }
}

impl Session for Client {
    const DATABASE_ID: &'static str =
        "SELECT oid FROM pg_database WHERE datname = current_database()";
    const LIST_PREPARED: &'static str = "
        DO $$ BEGIN
            IF pg_is_in_recovery() THEN RAISE 'the server is a standby: use the primary'; END IF;
        END $$;
        SELECT gid FROM pg_prepared_xacts";
    // With a synchronous standby, `statement_timeout` must be off. It would end the wait for the
    // standby early, and `COMMIT PREPARED` would still report success.
    const CHECK_SETTINGS: &'static str = "
        SELECT 'set max_prepared_transactions above 0'
            WHERE current_setting('max_prepared_transactions') = '0'
        UNION ALL SELECT 'set fsync to on'
            WHERE current_setting('fsync') = 'off'
        UNION ALL SELECT 'set synchronous_commit to on'
            WHERE current_setting('synchronous_commit') NOT IN ('on', 'remote_apply')
        UNION ALL SELECT 'set statement_timeout to 0 for this role'
            WHERE current_setting('statement_timeout') <> '0'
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
        let messages = self.simple_query(sql).map_err(|error| describe(&error))?;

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
        // the connection to another client as soon as the request ends.
        self.run(&format!("PREPARE TRANSACTION '{name}'; {RESET_SETTINGS}"))?;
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
