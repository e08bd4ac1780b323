//! MariaDB as a participant, using XA transactions.

use mysql::prelude::Queryable;
use mysql::{Conn, Opts, OptsBuilder, Value};

use super::database::{Database, Session};
use super::error::BoxError;

/// A MariaDB database, version 10.5.2 or later, that takes part in transactions.
///
/// Each prepared transaction occupies a connection until it is decided.
///
/// The server may crash and restart, but failing over to a replica is not supported.
pub type MariaDb = Database<Conn>;

impl MariaDb {
    /// Connects to a URL such as `mysql://user@host/database`.
    ///
    /// With `?root_cert_path=FILE`, the connection uses TLS, and trusts the certificate in `FILE`.
    ///
    /// An operation that waits three seconds for a lock fails, which breaks distributed deadlocks.
    ///
    /// # Errors
    ///
    /// If the URL is invalid, the server is not a supported MariaDB, or [`new`](Self::new) fails.
    pub fn open(url: &str) -> Result<Self, BoxError> {
        let options = Opts::from_url(url)?;
        let database = options.get_db_name().ok_or("name a database in the URL")?;
        let session_setup = vec![
            format!("USE `{database}`"),
            "SET innodb_lock_wait_timeout = 3, lock_wait_timeout = 3".to_owned(),
        ];
        let options: Opts = OptsBuilder::from_opts(options)
            .tcp_keepalive_time_ms(Some(10_000))
            .init(session_setup)
            .into();

        let version = Conn::new(options.clone())?.run("SELECT VERSION()")?.concat();
        if !is_supported(&version) {
            return Err(format!("{version} is not supported: use MariaDB 10.5.2 or later").into());
        }
        Self::new(move || Ok(Conn::new(options.clone())?))
    }
}

impl Session for Conn {
    const DATABASE_ID: &'static str = "SELECT CRC32(DATABASE())";
    const LIST_PREPARED: &'static str = "
        IF @@read_only THEN
            SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'the server is read-only: use the primary';
        END IF;
        XA RECOVER";
    const CHECK_SETTINGS: &'static str = "
        SELECT 'set innodb_flush_log_at_trx_commit to 1' FROM DUAL
            WHERE @@innodb_flush_log_at_trx_commit IN (0, 2)";
    const COMMIT: &'static str = "XA COMMIT";
    const ABORT: &'static str = "XA ROLLBACK";
    const OWNS_PREPARED: bool = true;

    fn run(&mut self, sql: &str) -> Result<Vec<String>, BoxError> {
        let mut results = self.query_iter(sql)?;

        let mut values = Vec::new();
        while let Some(rows) = results.iter() {
            for row in rows {
                // `Row::unwrap` converts a row into its values.
                let columns = row?.unwrap();
                if let Some(Value::Bytes(bytes)) = columns.last() {
                    values.push(String::from_utf8_lossy(bytes).into_owned());
                }
            }
        }
        Ok(values)
    }

    fn prepare(&mut self, name: &str, operation: &str) -> Result<(), BoxError> {
        // Start the transaction, then insert a row and delete it again. This changes no data, but
        // the row stays locked until the transaction ends, which `confirm_finished` tests for.
        self.run(&format!(
            "XA START '{name}'; \
             INSERT INTO two_phase_commit VALUES ('{name}', ''); \
             DELETE FROM two_phase_commit WHERE tx = '{name}'"
        ))?;
        self.run(operation)?;

        // Check that all of the operation's changes can be rolled back. Rolling back to a new
        // savepoint undoes nothing, but raises a warning if some change is not transactional.
        self.run("SAVEPOINT two_phase_commit; ROLLBACK TO SAVEPOINT two_phase_commit")?;
        if self.warnings() > 0 {
            return Err(
                "an operation must write only to InnoDB tables that are not temporary".into()
            );
        }

        self.run(&format!("XA END '{name}'; XA PREPARE '{name}'"))?;
        Ok(())
    }

    /// Checks that the transaction has released the row lock that it took in `prepare`.
    ///
    /// If `XA COMMIT` arrives while the connection that prepared the transaction is closing,
    /// MariaDB can report success and commit nothing. The transaction keeps its locks, but
    /// `XA RECOVER` does not list it until the server is restarted.
    fn confirm_finished(&mut self, name: &str) -> Result<(), BoxError> {
        let probe =
            format!("SELECT tx FROM two_phase_commit WHERE tx = '{name}' FOR UPDATE NOWAIT");
        self.run(&probe).map_err(|error| {
            format!(
                "the transaction may still hold its locks: if this persists, restart MariaDB \
                 ({error})"
            )
        })?;
        Ok(())
    }

    fn reset(&mut self) -> Result<(), BoxError> {
        Ok(Conn::reset(self)?)
    }
}

/// Returns whether the version string is that of MariaDB 10.5.2 or later.
///
/// Before 10.5.2, MariaDB rolls back a prepared transaction when its connection closes.
fn is_supported(version: &str) -> bool {
    let numbers: Vec<u32> = version.split(['.', '-']).map_while(|part| part.parse().ok()).collect();
    version.contains("MariaDB") && numbers >= vec![10, 5, 2]
}
