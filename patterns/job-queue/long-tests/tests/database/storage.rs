//! How the queue shares its database with other programs, and what it does with unusual data.

use std::{fs, mem};

use job_queue::database::Priority::{High, Low};
use job_queue::database::{JobQueue, Options, Policy};
use job_queue_long_tests::{execute, for_each_backend, on_postgres};
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::{POLICY, SECOND, finish_next, is_empty, lease_next, open, query_number};

#[tokio::test]
async fn custom_statements_are_batched_with_the_queues_own() {
    const ADD_NOTE: &str = "INSERT INTO notes SELECT value ->> 'text' FROM ROWS";

    for_each_backend("custom_statements", async |url| {
        execute(&url, "CREATE TABLE notes (text TEXT)").await;
        let queue = open(&url, POLICY).await;
        let add_note = |text: &str| queue.write(ADD_NOTE, json!({ "text": text }));

        tokio::try_join!(add_note("a"), queue.push(High, 7), add_note("b"), add_note("b")).unwrap();
        assert_eq!(query_number(&url, "SELECT count(*) FROM notes").await, 3);
        assert_eq!(finish_next(&queue).await, 7);
    })
    .await;
}

#[tokio::test]
async fn a_job_can_be_added_with_plain_sql() {
    for_each_backend("plain_sql", async |url| {
        let queue = open(&url, POLICY).await;
        execute(&url, "INSERT INTO jobs (body) VALUES ('7')").await;
        assert_eq!(finish_next(&queue).await, 7);
    })
    .await;
}

#[tokio::test]
async fn setting_the_database_clock_back_does_not_extend_a_lease() {
    for_each_backend("the_database_clock", async |url| {
        let queue = open(&url, Policy { lease: SECOND, ..POLICY }).await;
        queue.push(High, 7).await.unwrap();
        // The worker crashes, and then the clock is set back by an hour.
        mem::forget(lease_next(&queue).await);
        execute(&url, "UPDATE jobs SET at = at + 3600000, since = since + 3600000").await;

        // A new queue notices right away. The running one would take up to a minute.
        let queue = open(&url, POLICY).await;
        assert_eq!(finish_next(&queue).await, 7);
    })
    .await;
}

#[tokio::test]
async fn a_body_may_contain_any_character() {
    for_each_backend("any_character", async |url| {
        let queue = JobQueue::<String>::open(&url, POLICY).await.unwrap();
        let body = "\0 \\u0000 ' \" \u{1F600}";
        queue.push(High, body.to_owned()).await.unwrap();

        let job = timeout(30 * SECOND, queue.next()).await.unwrap();
        assert_eq!(*job, body);
    })
    .await;
}

#[tokio::test]
async fn a_body_that_does_not_parse_becomes_a_dead_letter() {
    for_each_backend("does_not_parse", async |url| {
        let strings = JobQueue::<String>::open(&url, POLICY).await.unwrap();
        strings.push(High, "not a number".to_owned()).await.unwrap();
        let numbers = open(&url, POLICY).await;
        numbers.push(Low, 7).await.unwrap();

        assert_eq!(finish_next(&numbers).await, 7);
        assert!(is_empty(&numbers).await);
        assert_eq!(numbers.dead_letters().await.unwrap(), [r#""not a number""#]);
    })
    .await;
}

#[tokio::test]
async fn a_key_that_cannot_be_stored_is_rejected() {
    for_each_backend("a_key_that_cannot_be_stored", async |url| {
        let queue = open(&url, POLICY).await;
        for key in ["a\0b".to_owned(), "x".repeat(2_000)] {
            let options = Options { idempotency_key: Some(key), ..High.into() };
            assert!(queue.push(options, 1).await.is_err());
        }
    })
    .await;
}

async fn assert_open_fails_quickly(url: &str) {
    let result = timeout(9 * SECOND, JobQueue::<u32>::open(url, POLICY)).await;
    assert!(result.expect("`open` should not keep retrying").is_err());
}

#[tokio::test]
async fn opening_a_file_that_is_not_a_database_fails() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, "not a database ".repeat(99)).unwrap();
    assert_open_fails_quickly(&format!("sqlite:{}", file.path().display())).await;
}

#[tokio::test]
async fn opening_a_database_with_an_unrelated_jobs_table_fails() {
    for_each_backend("an_unrelated_jobs_table", async |url| {
        execute(&url, "CREATE TABLE jobs (id BIGINT PRIMARY KEY, body TEXT)").await;
        assert_open_fails_quickly(&url).await;
    })
    .await;
}

#[tokio::test]
async fn several_processes_can_open_a_new_database_at_once() {
    for _ in 0..5 {
        for_each_backend("open_at_once", async |url| {
            let mut tasks = JoinSet::new();
            for _ in 0..8 {
                let url = url.clone();
                tasks.spawn(async move { open(&url, POLICY).await });
            }
            let queues = tasks.join_all().await;

            queues[0].push(High, 7).await.unwrap();
            assert_eq!(finish_next(&queues[7]).await, 7);
        })
        .await;
    }
}

/// Only PostgreSQL counts how many index entries a query has read.
#[tokio::test]
async fn polling_does_not_read_jobs_that_are_not_due() {
    const ADD_JOBS_FOR_THE_FAR_FUTURE: &str = "
        INSERT INTO jobs (body, state, at)
        SELECT 7, state, 4e12
        FROM generate_series(1, 5000), (VALUES ('away'), ('done')) AS states (state)";
    const SCANS: &str = "
        SELECT CAST(min(idx_scan) AS BIGINT) FROM pg_stat_user_indexes
        WHERE schemaname = current_schema() AND indexrelname IN ('jobs_away', 'jobs_done')";
    const ENTRIES_PER_SCAN: &str = "
        SELECT CAST(max(idx_tup_read / idx_scan) AS BIGINT) FROM pg_stat_user_indexes
        WHERE schemaname = current_schema() AND indexrelname IN ('jobs_away', 'jobs_done')";

    on_postgres("polling", async |url| {
        let queue = open(&url, POLICY).await;
        execute(&url, ADD_JOBS_FOR_THE_FAR_FUTURE).await;

        let poll_a_few_times = async {
            while query_number(&url, SCANS).await < 3 {
                assert!(is_empty(&queue).await);
            }
        };
        timeout(30 * SECOND, poll_a_few_times).await.expect("the indexes should be used");
        assert!(query_number(&url, ENTRIES_PER_SCAN).await < 100);
    })
    .await;
}
