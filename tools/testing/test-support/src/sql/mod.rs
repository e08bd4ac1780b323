//! Runs a test on SQLite and on PostgreSQL.
//!
//! A helper that needs a missing server prints a line that starts with `SKIP`, which fails CI.

mod cancellation;
mod deployment;

pub use cancellation::{holds_on_each_backend, holds_on_sqlite, server_checker};
pub use deployment::Deployment;

use std::env;

use sqlx::any::install_default_drivers;
use sqlx::{AnyConnection, AssertSqlSafe, Connection as _, query};

use crate::Process;

/// Runs a test with the URL of a new SQLite file, and then as [`on_postgres`] does.
pub async fn for_each_backend(name: &str, test: impl AsyncFn(String)) {
    on_sqlite(&test).await;
    on_postgres(name, test).await;
}

async fn on_sqlite(test: impl AsyncFn(String)) {
    let folder = tempfile::tempdir().unwrap();
    test(format!("sqlite:{}", folder.path().join("database").display())).await;
}

/// Runs a test with the URL of a new schema on the PostgreSQL server at `POSTGRES_URL`.
pub async fn on_postgres(name: &str, test: impl AsyncFn(String)) {
    let Ok(server) = env::var("POSTGRES_URL") else {
        crate::report_skip(&format!("{name} on PostgreSQL: POSTGRES_URL is not set"));
        return;
    };

    let schema = format!("test_{:x}", fastrand::u64(..));
    execute(&server, &format!("CREATE SCHEMA {schema}")).await;
    test(format!("{server}?options[search_path]={schema}")).await;
    execute(&server, &format!("DROP SCHEMA {schema} CASCADE")).await;
}

/// Runs one statement on a new connection.
pub async fn execute(url: &str, statement: &str) {
    install_default_drivers();
    let url = if url.starts_with("sqlite:") { format!("{url}?mode=rwc") } else { url.to_owned() };

    let mut connection = AnyConnection::connect(&url).await.unwrap();
    query(AssertSqlSafe(statement)).execute(&mut connection).await.unwrap();
    connection.close().await.unwrap();
}

/// Pauses a process at a moment when it is not writing to SQLite, where it would block all others.
pub async fn pause_between_writes(process: &Process, url: &str) {
    install_default_drivers();
    let mut connection = AnyConnection::connect(url).await.unwrap();
    if url.starts_with("sqlite:") {
        query("BEGIN IMMEDIATE").execute(&mut connection).await.unwrap();
    }
    process.pause();
    // A signal takes effect only when the process next runs. Until then it could take the lock.
    crate::wait_until("the process has stopped", async || process.is_paused()).await;
    connection.close().await.unwrap();
}
