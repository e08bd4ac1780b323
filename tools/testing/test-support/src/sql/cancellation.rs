//! Runs `cancel-anywhere` against real servers.

use std::env;
use std::time::Duration;

use cancel_anywhere::Checker;

use super::{on_postgres, on_sqlite};

/// Returns a checker for tests that wait for a server, which can be slow on a busy machine.
pub fn server_checker() -> Checker {
    Checker::new().real_clock().timeout(Duration::from_mins(1))
}

/// Checks a test on SQLite. Every run gets the URL of a new database.
pub fn holds_on_sqlite(test: impl AsyncFn(String) + Send + Sync + 'static) {
    server_checker().holds(async move || on_sqlite(&test).await);
}

/// Checks a test on SQLite, and then on PostgreSQL. Every run gets the URL of a new database.
pub fn holds_on_each_backend(test: impl AsyncFn(String) + Copy + Send + Sync + 'static) {
    holds_on_sqlite(test);
    if env::var_os("POSTGRES_URL").is_none() {
        crate::report_skip("cancellation on PostgreSQL: POSTGRES_URL is not set");
        return;
    }
    server_checker().holds(async move || on_postgres("cancellation", test).await);
}
