//! tokio-postgres 0.7.19: a cancelled query leaks a prepared statement on the server.
//!
//! Dropping a `Statement` closes it, but `prepare` creates that value only after the server has
//! replied. Every query that is given as a string is prepared, so each cancellation can leak one
//! until the connection ends. <https://github.com/rust-postgres/rust-postgres/pull/1374> has a fix.
//!
//! The tests assert that the bug is still there: `checker` finds it with cancel-anywhere, and
//! `plain_tokio` reproduces it without.

use cancel_anywhere::{Checker, cancel_anywhere};
use cancel_anywhere_found::server_url;
use tokio_postgres::{Client, NoTls};

use crate::{assert_found_on_real_clock, lose_select};

async fn connect() -> Client {
    let url = server_url("POSTGRES_URL");
    let (client, connection) = tokio_postgres::connect(&url, NoTls).await.unwrap();
    tokio::spawn(connection);
    client
}

async fn leaked_statements(client: &Client) -> i64 {
    let count = "SELECT count(*) FROM pg_prepared_statements WHERE statement = 'SELECT 1'";
    client.query_one(count, &[]).await.unwrap().get(0)
}

#[test]
fn checker() {
    let test = async || {
        let client = connect().await;
        cancel_anywhere(client.execute("SELECT 1", &[])).await;
        assert!(leaked_statements(&client).await == 0, "a statement has leaked");
    };
    assert_found_on_real_clock(test, "a statement has leaked");
}

/// `query_typed` prepares no named statement, so it has none to leak.
#[test]
fn workaround() {
    Checker::new().real_clock().bound(1).holds(async || {
        let client = connect().await;
        cancel_anywhere(client.query_typed("SELECT 1", &[])).await;
        assert_eq!(leaked_statements(&client).await, 0);
    });
}

#[tokio::test]
async fn plain_tokio() {
    let client = connect().await;
    for _ in 0..5 {
        lose_select(client.execute("SELECT 1", &[])).await;
    }
    assert_eq!(leaked_statements(&client).await, 5);
}
