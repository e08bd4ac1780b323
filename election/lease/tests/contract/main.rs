//! Tests of the lease, on SQLite and on the PostgreSQL server at `POSTGRES_URL`.
//!
//! `for_each_backend` runs a test with the URL of each database. Without `POSTGRES_URL`, it prints
//! SKIP for PostgreSQL. This file has the helpers that the test modules share.

mod cancellation;
mod chaos;
mod faults;
mod guarantees;

use std::time::Duration;

use lease::{Lease, LeaseGuard};
use tokio::time::timeout;

const SECOND: Duration = Duration::from_secs(1);

async fn open(url: &str, duration: Duration) -> Lease {
    Lease::open(url, "report", duration).await.unwrap()
}

async fn acquire(lease: &Lease) -> LeaseGuard {
    let result = timeout(30 * SECOND, lease.acquire("test")).await;
    result.expect("the lease should become free").unwrap()
}

async fn is_lost_within(guard: &LeaseGuard, time: Duration) -> bool {
    timeout(time, guard.lost()).await.is_ok()
}

async fn is_held(guard: &LeaseGuard) -> bool {
    !is_lost_within(guard, Duration::ZERO).await
}
