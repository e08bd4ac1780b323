//! Helpers for tests that inject faults: servers that crash, connections that hang, and processes
//! that are killed, paused or given a wrong clock.
//!
//! A helper that needs a missing server prints a line that starts with `SKIP`, which fails CI.

mod cancellation;
mod process;
mod proxy;
mod servers;

pub use cancellation::{holds_on_each_backend, holds_on_sqlite, server_checker};
pub use process::{ClockShift, Process, report};
pub use proxy::Proxy;
pub use servers::{Postgres, Redis};

use std::env;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use sqlx::any::install_default_drivers;
use sqlx::{AnyConnection, AssertSqlSafe, Connection as _, query};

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
        eprintln!("SKIP {name} on PostgreSQL: POSTGRES_URL is not set");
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

/// Returns how long a chaos test runs. `CHAOS_SECONDS=1800` overrides the default.
pub fn chaos_duration(default_seconds: u64) -> Duration {
    let seconds = env::var("CHAOS_SECONDS").map_or(default_seconds, |text| text.parse().unwrap());
    Duration::from_secs(seconds)
}

/// Returns the time since 1970, which the processes of one machine can compare.
pub fn unix_time() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap()
}

/// Lets real time pass, for tests that involve other processes.
#[expect(clippy::disallowed_methods, reason = "the clock of another process cannot be paused")]
pub async fn sleep(duration: Duration) {
    tokio::time::sleep(duration).await;
}
