//! sqlx 0.9.1: a cancelled query can leak a prepared statement on the PostgreSQL server.
//!
//! A statement enters the connection's cache only after the server has replied to `Parse`. If the
//! query is cancelled before that, nothing closes the statement until the connection ends. This
//! can happen only while a query is not in the cache, so the leak is usually small.
//!
//! The tests assert that the bug is still there: `checker` finds it with cancel-anywhere, and
//! `plain_tokio` reproduces it without.

use cancel_anywhere::cancel_anywhere;
use cancel_anywhere_found::server_url;
use sqlx::{Connection, PgConnection};

use crate::{assert_found_on_real_clock, lose_select};

async fn connect() -> PgConnection {
    PgConnection::connect(&server_url("POSTGRES_URL")).await.unwrap()
}

/// Closes every statement that the connection knows of, and counts those that the server still has.
async fn leaked_statements(mut connection: PgConnection) -> i64 {
    connection.clear_cached_statements().await.unwrap();
    let count = "SELECT count(*) FROM pg_prepared_statements WHERE statement = 'SELECT 1'";
    sqlx::query_scalar(count).fetch_one(&mut connection).await.unwrap()
}

#[test]
fn checker() {
    let test = async || {
        let mut connection = connect().await;
        cancel_anywhere(sqlx::query("SELECT 1").execute(&mut connection)).await;
        assert!(leaked_statements(connection).await == 0, "a statement has leaked");
    };
    assert_found_on_real_clock(test, "a statement has leaked");
}

#[tokio::test]
async fn plain_tokio() {
    // The server may answer within the first poll, and then nothing is cancelled.
    for _ in 0..100 {
        let mut connection = connect().await;
        lose_select(sqlx::query("SELECT 1").execute(&mut connection)).await;
        if leaked_statements(connection).await == 1 {
            return;
        }
    }
    panic!("no statement leaked");
}
