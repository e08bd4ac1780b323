//! PostgreSQL as a participant, using `PREPARE TRANSACTION`.

use std::time::Duration;

use postgres::{Client, Config, NoTls, SimpleQueryMessage};

use super::database::{Database, Session};
use super::error::BoxError;

/// A PostgreSQL database that takes part in transactions.
///
/// Raise the server's `max_prepared_transactions` first. With the default of 0, it always votes no.
pub type Postgres = Database<Client>;

impl Postgres {
    /// Connects to a URL such as `postgres://user@host/database`, without TLS.
    ///
    /// An operation that waits three seconds for a lock fails, which breaks distributed deadlocks.
    ///
    /// # Errors
    ///
    /// If the URL is invalid, or [`new`](Self::new) fails.
    pub fn open(url: &str) -> Result<Self, BoxError> {
        let mut config: Config = url.parse()?;
        let options = format!("{} -c lock_timeout=3s", config.get_options().unwrap_or_default());
        config.options(&options);
        config.keepalives_idle(Duration::from_secs(10));

        Self::new(move || config.connect(NoTls).map_err(|error| describe(&error)))
    }
}

impl Session for Client {
    const DATABASE_ID: &'static str =
        "SELECT oid FROM pg_database WHERE datname = current_database()";
    const LIST_PREPARED: &'static str = "SELECT gid FROM pg_prepared_xacts";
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
        // A local setting ends with its transaction. If this marker is gone afterwards, the
        // operation committed or rolled back on its own.
        self.run(&format!("BEGIN; SET LOCAL two_phase_commit.name = '{name}'"))?;
        self.run(operation)?;
        let marker = self.run("SELECT current_setting('two_phase_commit.name', true)")?;
        if marker != [name] {
            return Err("an operation must not contain BEGIN, COMMIT or ROLLBACK".into());
        }

        self.run(&format!("PREPARE TRANSACTION '{name}'"))?;
        Ok(())
    }

    fn reset(&mut self) -> Result<(), BoxError> {
        self.run("DISCARD ALL")?;
        Ok(())
    }
}

/// Extracts the server's message, which the client's error leaves out when it is displayed.
fn describe(error: &postgres::Error) -> BoxError {
    match error.as_db_error() {
        Some(server_error) => server_error.to_string().into(),
        None => error.to_string().into(),
    }
}
