//! Tests the job queue with more dead letters than one transaction can handle.
//!
//! The tests write them straight into the table `test_jobs`, because failing each would be slow.

use futures_util::FutureExt as _;
use job_queue::database::Priority::High;
use job_queue::database::{JobQueue, Policy};
use sqlx::{AnyConnection, Connection as _, raw_sql};
use test_support::sleep;
use test_support::sql::{execute, for_each_backend, on_postgres};
use tokio::time::{Instant, timeout};

use super::{POLICY, SECOND, open, query_number};

/// Adds dead letters whose bodies are the numbers from 1 to `count`, followed by `padding` spaces.
async fn add_dead_letters(url: &str, count: usize, padding: usize) {
    let spaces = " ".repeat(padding);
    let statement = format!(
        "WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < {count})
        INSERT INTO test_jobs (state, body) SELECT 'dead', n || '{spaces}' FROM numbers"
    );
    execute(url, &statement).await;
}

/// Takes all dead letters, checks their order, and returns how many each call has returned.
async fn take_all(queue: &JobQueue<u32>) -> Vec<usize> {
    let mut counts = Vec::new();
    let mut next_body = 1;
    loop {
        let listed = queue.dead_letters().await.unwrap();
        let taken = queue.take_dead_letters().await.unwrap();
        assert!(listed == taken, "both calls should return the same dead letters");
        if taken.is_empty() {
            return counts;
        }

        counts.push(taken.len());
        for letter in taken {
            assert_eq!(letter.body.trim_end(), next_body.to_string());
            next_body += 1;
        }
    }
}

#[tokio::test]
async fn a_call_returns_the_oldest_thousand_dead_letters() {
    for_each_backend("the_oldest_thousand", async |url| {
        let queue = open(&url, POLICY).await;
        add_dead_letters(&url, 2_500, 0).await;
        assert_eq!(take_all(&queue).await, [1_000, 1_000, 500]);
    })
    .await;
}

#[tokio::test]
async fn a_call_returns_no_more_dead_letters_after_a_megabyte() {
    for_each_backend("letters_after_a_megabyte", async |url| {
        let queue = open(&url, POLICY).await;
        add_dead_letters(&url, 3, 600_000).await;
        assert_eq!(take_all(&queue).await, [2, 1]);
    })
    .await;
}

#[tokio::test]
async fn concurrent_calls_take_different_dead_letters() {
    for_each_backend("concurrent_takes", async |url| {
        let first = open(&url, POLICY).await;
        let second = open(&url, POLICY).await;
        add_dead_letters(&url, 2_000, 0).await;

        let taken = tokio::try_join!(first.take_dead_letters(), second.take_dead_letters());
        let (by_first, by_second) = taken.unwrap();
        assert_eq!(by_first.len(), 1_000);
        assert_eq!(by_second.len(), 1_000);
        assert_eq!(first.stats().await.unwrap().dead_letters, 0);
    })
    .await;
}

#[tokio::test]
async fn listing_dead_letters_does_not_wait_for_a_row_lock() {
    on_postgres("listing_locked_letters", async |url| {
        let queue = open(&url, POLICY).await;
        add_dead_letters(&url, 1, 0).await;
        let mut other = AnyConnection::connect(&url).await.unwrap();
        raw_sql("BEGIN; SELECT 1 FROM test_jobs FOR UPDATE").execute(&mut other).await.unwrap();

        let listed = timeout(30 * SECOND, queue.dead_letters()).await.expect("it should not wait");
        assert_eq!(listed.unwrap().len(), 1);
    })
    .await;
}

/// The planner believes that the table has one row, so it would join by comparing all pairs.
#[tokio::test]
async fn dead_letters_can_be_handled_with_the_statistics_of_a_drained_queue() {
    on_postgres("statistics_of_a_drained_queue", async |url| {
        // With this lease, a statement times out after two seconds.
        let queue = open(&url, Policy { lease: 6 * SECOND, ..POLICY }).await;
        execute(&url, "ALTER TABLE test_jobs SET (autovacuum_enabled = false)").await;
        add_dead_letters(&url, 60_000, 0).await;
        execute(&url, "DELETE FROM test_jobs WHERE id < 60000").await;
        execute(&url, "VACUUM ANALYZE test_jobs").await;
        // These fit into the free space, so the table does not look any larger.
        add_dead_letters(&url, 50_000, 0).await;

        assert_eq!(queue.dead_letters().await.unwrap().len(), 1_000);
        assert_eq!(queue.take_dead_letters().await.unwrap().len(), 1_000);
        assert!(queue.replay_dead_letters().now_or_never().is_none());
        assert_eq!(queue.stats().await.unwrap().length, 1_000);
    })
    .await;
}

/// Rows that one transaction wrote have the same value in PostgreSQL's system column `xmin`.
#[tokio::test]
async fn a_replay_moves_all_dead_letters_in_several_transactions() {
    on_postgres("replay_in_batches", async |url| {
        let queue = open(&url, POLICY).await;
        add_dead_letters(&url, 2_500, 0).await;

        queue.replay_dead_letters().await.unwrap();
        assert_eq!(queue.stats().await.unwrap().length, 2_500);
        assert_eq!(query_number(&url, "SELECT count(DISTINCT xmin::text) FROM test_jobs").await, 3);
    })
    .await;
}

/// The trigger acts like fast workers in an outage: each replayed job is a dead letter again at
/// once, and so is a new job.
#[tokio::test]
async fn a_replay_ends_although_jobs_keep_failing() {
    const KEEP_FAILING: &str = "
        CREATE TRIGGER keep_failing AFTER UPDATE ON test_jobs WHEN new.state = 'ready' BEGIN
            UPDATE test_jobs SET state = 'dead', token = token + 1 WHERE id = new.id;
            INSERT INTO test_jobs (state, body) VALUES ('dead', '0');
        END";

    let folder = tempfile::tempdir().unwrap();
    let url = format!("sqlite:{}", folder.path().join("jobs.db").display());
    let queue = open(&url, POLICY).await;
    add_dead_letters(&url, 2_500, 0).await;
    execute(&url, KEEP_FAILING).await;

    timeout(30 * SECOND, queue.replay_dead_letters()).await.expect("it should end").unwrap();
    let replayed_once = "SELECT count(*) FROM test_jobs WHERE id <= 2500 AND token = 1";
    assert_eq!(query_number(&url, replayed_once).await, 2_500);
}

#[tokio::test]
async fn a_replay_that_is_cancelled_again_and_again_moves_all_dead_letters() {
    for_each_backend("replay_cancelled_again", async |url| {
        let queue = open(&url, POLICY).await;
        add_dead_letters(&url, 2_500, 0).await;

        for remaining in [1_500, 500, 0] {
            // The first poll starts one batch, and calls take effect in order.
            assert!(queue.replay_dead_letters().now_or_never().is_none());
            assert_eq!(queue.stats().await.unwrap().dead_letters, remaining);
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow, so `.ci/nightly sql-recipes` runs it"]
async fn a_long_replay_holds_up_neither_its_own_process_nor_another() {
    for_each_backend("a_long_replay", async |url| {
        let queue = open(&url, POLICY).await;
        let other = open(&url, POLICY).await;
        add_dead_letters(&url, 300_000, 1_000).await;

        let keep_pushing = async |queue: &JobQueue<u32>| loop {
            let start = Instant::now();
            queue.push(High, 0).await.unwrap();
            assert!(start.elapsed() < 2 * SECOND, "a push took {:?}", start.elapsed());
            sleep(SECOND / 10).await;
        };
        tokio::select! {
            result = timeout(600 * SECOND, queue.replay_dead_letters()) => result.unwrap().unwrap(),
            () = keep_pushing(&queue) => {}
            () = keep_pushing(&other) => {}
        }
        assert_eq!(queue.stats().await.unwrap().dead_letters, 0);
    })
    .await;
}
