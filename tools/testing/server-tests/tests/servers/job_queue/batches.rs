//! Tests how the job queue groups concurrent calls into transactions.
//!
//! One caller's problem must not affect the others, and no transaction may grow without limit. The
//! tests use `join!` to put calls into the same batch. On PostgreSQL they can count transactions,
//! because rows that one transaction wrote have the same value in the system column `xmin`.

use job_queue::database::Priority::{High, Low};
use job_queue::database::{JobQueue, Options};
use sqlx::{AnyConnection, Connection as _, query_scalar, raw_sql};
use test_support::sql::{execute, for_each_backend, on_postgres};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::{POLICY, SECOND, finish_next, lease_next, open, query_number};

#[tokio::test]
async fn a_rejected_push_fails_only_its_own_caller() {
    // SQLite can add a constraint only together with a column.
    const REJECT_13: &str =
        "ALTER TABLE test_jobs ADD COLUMN unused TEXT CONSTRAINT not_13 CHECK (body <> '13')";

    for_each_backend("a_rejected_push", async |url| {
        let queue = open(&url, POLICY).await;
        execute(&url, REJECT_13).await;
        queue.push(High, 7).await.unwrap();
        let job = lease_next(&queue).await;

        let push = |number| queue.push(High, number);
        let batch = async { tokio::join!(push(12), push(13), push(14), job.done()) };
        let results = timeout(POLICY.lease / 2, batch).await.expect("the queue has stalled");

        let (before, rejected, after, done) = results;
        assert!(rejected.unwrap_err().to_string().contains("not_13"));
        before.unwrap();
        after.unwrap();
        assert!(done.unwrap());
        assert_eq!(queue.stats().await.unwrap().length, 2);
    })
    .await;
}

#[tokio::test]
async fn a_push_that_is_rejected_at_the_commit_fails_only_its_own_caller() {
    const CHECK_AT_COMMIT: &str =
        "ALTER TABLE test_jobs ADD FOREIGN KEY (body) REFERENCES allowed INITIALLY DEFERRED";

    on_postgres("rejected_at_the_commit", async |url| {
        let queue = open(&url, POLICY).await;
        execute(&url, "CREATE TABLE allowed (body TEXT PRIMARY KEY)").await;
        execute(&url, "INSERT INTO allowed VALUES ('12'), ('14')").await;
        execute(&url, CHECK_AT_COMMIT).await;

        let push = |number| queue.push(High, number);
        let (before, rejected, after) = tokio::join!(push(12), push(13), push(14));

        before.unwrap();
        after.unwrap();
        assert!(rejected.unwrap_err().to_string().contains("foreign key"));
    })
    .await;
}

/// An open transaction holds the idempotency key of job 3, so pushing it blocks. Jobs 1 and 2 are
/// not held up.
///
/// SQLite is not tested, because there an open transaction blocks all writers anyway.
#[tokio::test]
async fn a_key_that_another_transaction_holds_delays_only_its_own_push() {
    const HOLD_KEY: &str = "BEGIN; INSERT INTO test_jobs (idempotency_key, body) VALUES ('k', '0')";

    on_postgres("a_held_key", async |url| {
        let queue = open(&url, POLICY).await;
        queue.push(High, 1).await.unwrap();
        let job = lease_next(&queue).await;
        let mut other = AnyConnection::connect(&url).await.unwrap();
        raw_sql(HOLD_KEY).execute(&mut other).await.unwrap();

        let held = Options { idempotency_key: Some("k".into()), ..High.into() };
        let unaffected = async {
            queue.push(High, 2).await.unwrap();
            assert!(job.done().await.unwrap());
            assert_eq!(finish_next(&queue).await, 2);
            raw_sql("ROLLBACK").execute(&mut other).await.unwrap();
        };
        let all = async { tokio::join!(queue.push(held, 3), unaffected) };
        let (third, ()) = timeout(30 * SECOND, all).await.expect("the queue has stalled");

        third.unwrap();
        assert_eq!(finish_next(&queue).await, 3);
    })
    .await;
}

/// Pushes large jobs all at once, and then takes them all at once. Checks that neither step happens
/// in a single transaction.
async fn push_and_take_large_jobs(url: &str, count: usize, bytes: usize) {
    const TRANSACTIONS: &str = "SELECT count(DISTINCT xmin::text) FROM test_jobs WHERE state = $1";

    let queue = JobQueue::<String>::open(url, "test", POLICY).await.unwrap();
    let count_transactions = async |state| {
        let mut connection = AnyConnection::connect(url).await.unwrap();
        let query = query_scalar(TRANSACTIONS).bind(state);
        let transactions: i64 = query.fetch_one(&mut connection).await.unwrap();
        transactions as usize
    };

    let mut pushes = JoinSet::new();
    for _ in 0..count {
        let queue = queue.clone();
        pushes.spawn(async move { queue.push(Low, "x".repeat(bytes)).await.unwrap() });
    }
    pushes.join_all().await;
    assert_eq!(count_transactions("ready").await, count);

    let mut workers = JoinSet::new();
    for _ in 0..count {
        let queue = queue.clone();
        workers.spawn(async move { queue.next().await.unwrap() });
    }
    let jobs = timeout(120 * SECOND, workers.join_all()).await.unwrap();
    assert!(jobs.iter().all(|job| job.len() == bytes && job.attempt() == 1));
    // Renewals may have merged some of the transactions by now.
    assert!(count_transactions("leased").await > 1);
}

#[tokio::test]
async fn a_transaction_is_full_after_a_megabyte() {
    on_postgres("a_megabyte", async |url| push_and_take_large_jobs(&url, 3, 1_000_000).await).await;
}

#[tokio::test]
#[ignore = "slow, so `.ci/nightly sql-recipes` runs it"]
async fn fifty_concurrent_pushes_of_five_megabytes_succeed() {
    on_postgres("fifty_pushes", async |url| push_and_take_large_jobs(&url, 50, 5_000_000).await)
        .await;
}

#[tokio::test]
async fn ending_a_lease_does_not_wait_behind_large_pushes() {
    on_postgres("behind_large_pushes", async |url| {
        let queue = JobQueue::<String>::open(&url, "test", POLICY).await.unwrap();
        queue.push(High, String::new()).await.unwrap();
        let job = queue.next().await.unwrap();

        let push = || queue.push(Low, "x".repeat(1_000_000));
        tokio::try_join!(push(), push(), job.done()).unwrap();

        // Row 1 is the finished job, and row 2 is the first push, which fills a batch by itself.
        let transactions = "SELECT count(DISTINCT xmin::text) FROM test_jobs WHERE id <= 2";
        assert_eq!(query_number(&url, transactions).await, 1, "`done` should join the first push");
    })
    .await;
}

#[tokio::test]
async fn a_row_of_more_than_16_megabytes_is_rejected() {
    let queue = JobQueue::open("sqlite::memory:", "test", POLICY).await.unwrap();
    let error = queue.push(High, "x".repeat(16_000_000)).await.unwrap_err();
    assert!(error.to_string().contains("at most 16 MB"), "{error}");
}
