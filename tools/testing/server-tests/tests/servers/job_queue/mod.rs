//! Tests of the job queue's database variant, on SQLite and on the PostgreSQL server at
//! `POSTGRES_URL`.
//!
//! This file has the helpers that the test modules share. Unless a test needs something else, its
//! jobs are plain numbers.

mod batches;
mod cancellation;
mod chaos;
mod dead_letters;
mod faults;
mod guarantees;
mod servers;
mod storage;

use std::time::Duration;

use job_queue::database::{JobQueue, Lease, Policy, Priority};
use sqlx::{AnyConnection, Connection as _, query_scalar};
use tokio::runtime::Builder;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

const SECOND: Duration = Duration::from_secs(1);
const POLICY: Policy = Policy {
    lease: Duration::from_mins(1),
    max_attempts: 3,
    retry_delay: Duration::ZERO,
    key_retention: Duration::from_mins(1),
};

/// Opens the queue `test`, whose jobs are stored in the table `test_jobs`.
async fn open(url: &str, policy: Policy) -> JobQueue<u32> {
    JobQueue::open(url, "test", policy).await.unwrap()
}

async fn lease_next(queue: &JobQueue<u32>) -> Lease<u32> {
    timeout(30 * SECOND, queue.next()).await.expect("a job should be ready").unwrap()
}

/// Takes the next job, marks it as done, and returns its body.
async fn finish_next(queue: &JobQueue<u32>) -> u32 {
    let job = lease_next(queue).await;
    let body = *job;
    let held_the_lease = job.done().await.unwrap();
    assert!(held_the_lease, "the lease on job {body} was lost");
    body
}

/// Takes the next job and drops its lease, which counts as a failed attempt.
async fn fail_next(queue: &JobQueue<u32>) {
    drop(lease_next(queue).await);
}

/// Simulates a worker that crashes: pushes a job and leases it for a second, in a runtime that ends
/// without giving it back.
async fn crash_with_job(url: &str, body: u32) {
    let url = url.to_owned();
    let crash = move || {
        let runtime = Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let queue = open(&url, Policy { lease: SECOND, ..POLICY }).await;
            queue.push(Priority::High, body).await.unwrap();
            std::mem::forget(lease_next(&queue).await);
        });
    };
    spawn_blocking(crash).await.unwrap();
}

/// Returns whether no job is ready. It waits only briefly, so it can miss a job that another
/// process has just added.
async fn is_empty(queue: &JobQueue<u32>) -> bool {
    timeout(SECOND / 5, queue.next()).await.is_err()
}

/// Runs a statement that returns a single number, on a connection of its own.
async fn query_number(url: &str, statement: &'static str) -> i64 {
    let mut connection = AnyConnection::connect(url).await.unwrap();
    query_scalar(statement).fetch_one(&mut connection).await.unwrap()
}
