//! Helpers for tests that inject faults: servers that crash or fail over, connections that hang,
//! packets that are dropped, and processes that are killed, paused or given a wrong clock.
//!
//! The servers are Debian's packages. Each runs in a temporary folder on a free port, and is
//! stopped on drop. A helper panics if it fails. Those that return an `Option` instead call
//! [`report_skip`] if the server is not installed.

#[cfg(feature = "browser")]
pub mod browser;
mod partition;
mod pgbouncer;
mod postgres;
mod process;
mod proxy;
mod redis;
mod server;
#[cfg(feature = "sql")]
pub mod sql;

pub use partition::Partition;
pub use pgbouncer::PgBouncer;
pub use postgres::{Postgres, ReplicatedPostgres, Replication, postgres_url};
pub use process::{ClockShift, Process, report};
pub use proxy::Proxy;
pub use redis::{Redis, ReplicatedRedis};
pub use server::free_port;

use std::env;
use std::io::{self, Write as _};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Reports that a test passes without having run, which fails CI.
///
/// It writes to stderr directly, because what a passing test prints with `eprintln!` is discarded.
pub fn report_skip(reason: &str) {
    writeln!(io::stderr(), "SKIP {reason}").expect("stderr is open");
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

/// Called by a child process to connect to the server at `URL`, which may be down at the moment.
pub async fn open_with_retries<T, E>(open: impl AsyncFn(&str) -> Result<T, E>) -> T {
    let url = env::var("URL").unwrap();
    loop {
        match open(&url).await {
            Ok(opened) => return opened,
            Err(_outage) => sleep(Duration::from_millis(100)).await,
        }
    }
}

/// Polls until `condition` holds. Panics with the `description` after two minutes.
pub async fn wait_until(description: &str, mut condition: impl AsyncFnMut() -> bool) {
    let start = Instant::now();
    while !condition().await {
        assert!(start.elapsed() < Duration::from_mins(2), "timed out waiting until {description}");
        sleep(Duration::from_millis(100)).await;
    }
}
