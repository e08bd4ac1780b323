//! Runs the function `begin` of `docs/async.md` on the server at `POSTGRES_URL`.

use std::env;

use cancel_anywhere::cancel_anywhere;
use sqlx::postgres::PgPoolOptions;
use sqlx::{Connection as _, PgConnection, PgPool, query_scalar, raw_sql};
use test_support::sql::{execute, on_postgres, server_checker};
use test_support::{report_skip, wait_until};
use tokio::time::timeout;

use crate::chaos::SECOND;
use crate::pages::queries::begin;

const CREATE_TABLE: &str = "CREATE TABLE note AS SELECT 'empty' AS body";
const FIRST_WRITE: &str = "UPDATE note SET body = 'first'";
const SECOND_WRITE: &str = "UPDATE note SET body = 'second'";

async fn write(pool: &PgPool, sql: &'static str) {
    let mut transaction = begin(pool).await.unwrap();
    raw_sql(sql).execute(&mut *transaction).await.unwrap();
    transaction.commit().await.unwrap();
}

/// Reads the note on a new connection, which sees only what has been committed.
async fn read(url: &str) -> String {
    let mut connection = PgConnection::connect(url).await.unwrap();
    query_scalar("SELECT body FROM note").fetch_one(&mut connection).await.unwrap()
}

#[tokio::test]
async fn a_write_that_has_timed_out_does_not_overwrite_the_next_one() {
    // This lock decides how long the first write takes. The tests in `snippets.rs` use 1 and 2.
    const LOCK: &str = "SELECT pg_advisory_xact_lock(3)";
    const SLOW_WRITE: &str = "UPDATE note SET body = 'first' FROM pg_advisory_xact_lock(3)";
    const IS_WAITING: &str = "SELECT EXISTS
        (SELECT FROM pg_locks WHERE locktype = 'advisory' AND objid = 3 AND NOT granted)";

    on_postgres("a query that times out", async |url| {
        execute(&url, CREATE_TABLE).await;
        let pool = PgPool::connect(&url).await.unwrap();
        let mut holder = pool.begin().await.unwrap();
        raw_sql(LOCK).execute(&mut *holder).await.unwrap();

        // This drops the write as a timeout would, but never before the server has started it.
        let is_waiting = async || query_scalar(IS_WAITING).fetch_one(&pool).await.unwrap();
        tokio::select! {
            () = write(&pool, SLOW_WRITE) => panic!("the first write did not wait"),
            () = wait_until("the first write has started", is_waiting) => {}
        }
        write(&pool, SECOND_WRITE).await;

        // The first write now continues, and has ended once the lock is free again.
        holder.rollback().await.unwrap();
        timeout(30 * SECOND, execute(&url, LOCK)).await.expect("the first write has not ended");
        assert_eq!(read(&url).await, "second");
    })
    .await;
}

#[test]
fn ordinary_writes_are_committed_wherever_an_earlier_call_was_cancelled() {
    // The checker would fail a skipped test, because that cancels nothing.
    if env::var_os("POSTGRES_URL").is_none() {
        report_skip("a cancelled query on PostgreSQL: POSTGRES_URL is not set");
        return;
    }
    let test = async |url: String| {
        execute(&url, CREATE_TABLE).await;
        // With only one connection, the second write gets the one that the first has left behind.
        let pool = PgPoolOptions::new().max_connections(1).connect(&url).await.unwrap();
        cancel_anywhere(write(&pool, FIRST_WRITE)).await;

        raw_sql(SECOND_WRITE).execute(&pool).await.unwrap();
        assert_eq!(read(&url).await, "second");
    };
    server_checker().holds(async move || on_postgres("a cancelled query", test).await);
}

#[tokio::test]
async fn a_client_that_falls_silent_loses_its_row_lock() {
    on_postgres("a silent client", async |url| {
        execute(&url, CREATE_TABLE).await;
        let pool = PgPool::connect(&url).await.unwrap();
        let mut silent = begin(&pool).await.unwrap();
        raw_sql(FIRST_WRITE).execute(&mut *silent).await.unwrap();

        timeout(30 * SECOND, execute(&url, SECOND_WRITE)).await.expect("the row is still locked");
        silent.commit().await.unwrap_err();
        assert_eq!(read(&url).await, "second");
    })
    .await;
}
