//! sqlx 0.9.1: cancelling a nested `begin` silently rolls back the outer transaction.
//!
//! Two guards react to the cancellation: the `Transaction` that `Transaction::begin` creates in
//! advance, and the `Rollback` in `PgTransactionManager::begin`. Each rolls back one level. Later
//! statements then run outside of any transaction, and the outer `commit` returns `Ok`. Only the
//! level that was started should be rolled back.
//!
//! The tests assert that the bug is still there: `checker` finds it with cancel-anywhere, and
//! `plain_tokio` reproduces it without.

use cancel_anywhere::cancel_anywhere;
use cancel_anywhere_found::server_url;
use sqlx::{Connection, PgConnection};

use crate::{assert_found_on_real_clock, lose_select};

/// Inserts a row before and a row after `step` in one transaction, and returns what was committed.
pub async fn rows_committed_around(
    step: impl AsyncFn(&mut PgConnection),
) -> sqlx::Result<Vec<i32>> {
    let mut connection = PgConnection::connect(&server_url("POSTGRES_URL")).await.unwrap();
    sqlx::query("CREATE TEMPORARY TABLE items (id int)").execute(&mut connection).await.unwrap();

    let mut outer = connection.begin().await?;
    sqlx::query("INSERT INTO items VALUES (1)").execute(&mut *outer).await?;
    step(&mut outer).await;
    sqlx::query("INSERT INTO items VALUES (2)").execute(&mut *outer).await?;
    outer.commit().await?;

    sqlx::query_scalar("SELECT id FROM items ORDER BY id").fetch_all(&mut connection).await
}

#[test]
fn checker() {
    let test = async || {
        let rows = rows_committed_around(async |outer| drop(cancel_anywhere(outer.begin()).await));
        let rows = rows.await.unwrap();
        assert!(rows == [1, 2], "only {rows:?} was committed");
    };
    assert_found_on_real_clock(test, "only [2] was committed");
}

#[tokio::test]
async fn plain_tokio() {
    let finished = rows_committed_around(async |outer| drop(outer.begin().await));
    assert_eq!(finished.await.unwrap(), [1, 2]);

    // The server may answer within the first poll, and then nothing is cancelled.
    for _ in 0..100 {
        let cancelled = rows_committed_around(async |outer| lose_select(outer.begin()).await);
        if cancelled.await.unwrap() == [2] {
            return;
        }
    }
    panic!("both rows were always committed");
}
