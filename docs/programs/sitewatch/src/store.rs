//! Keeps the histories in SQLite or PostgreSQL, with one row for each slot of each site.
//!
//! SQLite uses its rollback journal instead of a write-ahead log, because the file can then be
//! opened and read on a full disk.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use deadline::Deadline;
use reqwest::Url;
use sqlx::{AnyConnection, AssertSqlSafe, Connection as _, query, query_scalar};

use crate::config::origin;
use crate::history::{History, Record};

/// The version of the tables and of the JSON in them.
const FORMAT: i64 = 1;
const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);

/// The database of histories. It has one connection, which is replaced after any failure.
#[derive(Debug)]
pub(crate) struct Store {
    backend: Backend,
    connection: Option<AnyConnection>,
    /// Set when the tables had to be created, for example because the file was deleted.
    pub(crate) is_new: bool,
}

/// The database that the setting `store` names.
#[derive(Debug)]
pub(crate) enum Backend {
    Memory,
    File(PathBuf),
    Postgres(Url),
}

#[derive(Debug)]
pub(crate) struct Row<'a> {
    pub(crate) site: &'a str,
    pub(crate) record: &'a Record,
}

impl Backend {
    pub(crate) fn parse(location: &str) -> anyhow::Result<Self> {
        match Url::parse(location) {
            Ok(url) if matches!(url.scheme(), "postgres" | "postgresql") => Ok(Self::Postgres(url)),
            _ if location.contains("://") => bail!("`store` must be a file or a postgres:// URL"),
            _ if location == ":memory:" => Ok(Self::Memory),
            _ => Ok(Self::File(location.into())),
        }
    }
}

impl Store {
    pub(crate) async fn open(location: &str) -> anyhow::Result<Self> {
        sqlx::any::install_default_drivers();
        let backend = Backend::parse(location)?;
        let public_name = match &backend {
            Backend::Postgres(url) => origin(url),
            Backend::Memory | Backend::File(_) => location.to_owned(),
        };
        let mut store = Self { backend, connection: None, is_new: false };
        let connect = async { Deadline::after(STARTUP_TIMEOUT).run(store.connect()).await? };
        let connection =
            connect.await.with_context(|| format!("cannot open the history in {public_name}"))?;
        store.connection = Some(connection);
        Ok(store)
    }

    pub(crate) async fn read(&mut self, site: &str) -> anyhow::Result<History> {
        let mut connection = self.take_connection().await?;
        let select = query_scalar("SELECT record FROM sitewatch_history WHERE site = $1");
        let select = select.bind(site).fetch_all(&mut connection);
        let rows: Vec<String> = Deadline::after(STARTUP_TIMEOUT).run(select).await??;
        self.connection = Some(connection);

        let mut history = History::default();
        for row in rows {
            history.insert(serde_json::from_str(&row)?);
        }
        Ok(history)
    }

    /// Writes all rows or none. No two of them may have the same site and slot.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the connection is closed, and the rows may still be written.
    pub(crate) async fn write(&mut self, rows: &[Row<'_>]) -> anyhow::Result<()> {
        // The rows travel as one JSON array, so a batch takes one round trip.
        let mut array = Vec::new();
        for Row { site, record } in rows {
            array.push((site, record.slot(), serde_json::to_string(record)?));
        }
        let elements = match self.backend {
            Backend::Postgres(_) => "json_array_elements(CAST($1 AS json))",
            Backend::Memory | Backend::File(_) => "json_each($1)",
        };
        // Without `WHERE true`, SQLite would parse the `ON` of `ON CONFLICT` as part of a join.
        let upsert = format!(
            "INSERT INTO sitewatch_history
             SELECT value ->> 0, CAST(value ->> 1 AS BIGINT), value ->> 2 FROM {elements} WHERE true
             ON CONFLICT (site, slot) DO UPDATE SET record = excluded.record"
        );
        let json = serde_json::to_string(&array)?;

        let mut connection = self.take_connection().await?;
        query(AssertSqlSafe(upsert)).bind(json).execute(&mut connection).await?;
        self.connection = Some(connection);
        Ok(())
    }

    /// Takes the connection, or opens a new one if there is none or the SQLite file was deleted.
    ///
    /// The caller puts it back only if its statement succeeds.
    async fn take_connection(&mut self) -> anyhow::Result<AnyConnection> {
        let is_deleted = matches!(&self.backend, Backend::File(path) if !path.exists());
        match self.connection.take() {
            Some(connection) if !is_deleted => Ok(connection),
            _ => self.connect().await,
        }
    }

    /// Opens a connection, and creates the tables or checks their format.
    async fn connect(&mut self) -> anyhow::Result<AnyConnection> {
        let url = match &self.backend {
            Backend::Memory => "sqlite::memory:".to_owned(),
            Backend::File(path) => format!("sqlite:{}?mode=rwc", path.display()),
            Backend::Postgres(url) => url.to_string(),
        };
        let mut connection = AnyConnection::connect(&url).await?;
        let mut transaction = connection.begin().await?;
        // Only SQLite has this option. It stores the rows in the index of their primary key.
        let mut table_options = "WITHOUT ROWID";
        if let Backend::Postgres(_) = self.backend {
            table_options = "";
            // The server would otherwise keep running statements that have timed out here.
            query("SET statement_timeout = 5000").execute(&mut *transaction).await?;
            // Two programs that start at once must not both create the tables. The key is arbitrary.
            query("SELECT 1 FROM pg_advisory_xact_lock(7878)").execute(&mut *transaction).await?;
        }

        let create = "CREATE TABLE IF NOT EXISTS sitewatch_format (version BIGINT NOT NULL)";
        query(create).execute(&mut *transaction).await?;
        let select = query_scalar("SELECT version FROM sitewatch_format");
        let version: Option<i64> = select.fetch_optional(&mut *transaction).await?;
        if let Some(version) = version {
            ensure!(version == FORMAT, "it has format {version}, but this version reads {FORMAT}");
        } else {
            self.is_new = true;
            let create = format!(
                "CREATE TABLE sitewatch_history (site TEXT NOT NULL, slot BIGINT NOT NULL,
                 record TEXT NOT NULL, PRIMARY KEY (site, slot)) {table_options}"
            );
            query(AssertSqlSafe(create)).execute(&mut *transaction).await?;
            let insert = query("INSERT INTO sitewatch_format VALUES ($1)").bind(FORMAT);
            insert.execute(&mut *transaction).await?;
        }
        transaction.commit().await?;
        Ok(connection)
    }
}
