//! sqlx 0.9.1: a cancelled query can erase an in-memory SQLite database.
//!
//! The pool closes a connection if `acquire` is cancelled while it tests that connection, and the
//! database ends with its last connection. The documentation of `Pool::acquire` says so, and
//! <https://github.com/transact-rs/sqlx/issues/1869> discusses it.
//!
//! The tests assert that the bug is still there: `checker` finds it with cancel-anywhere, and
//! `plain_tokio` reproduces it without.

use cancel_anywhere::cancel_anywhere;
use cancel_anywhere_found::{MS, work};
use sqlx::SqlitePool;
use sqlx::sqlite::SqlitePoolOptions;
use tokio::time::sleep;

use crate::{assert_found_on_real_clock, lose_select};

async fn database() -> SqlitePool {
    let options = SqlitePoolOptions::new().max_connections(1);
    let pool = options.connect("sqlite::memory:").await.unwrap();
    sqlx::query("CREATE TABLE items (id)").execute(&pool).await.unwrap();
    pool
}

async fn read(pool: &SqlitePool) -> sqlx::Result<()> {
    sqlx::query("SELECT * FROM items").execute(pool).await.map(drop)
}

#[test]
fn checker() {
    let test = async || {
        let pool = database().await;
        work().await; // The connection returns to the pool.
        cancel_anywhere(read(&pool)).await;
        sleep(50 * MS).await; // A connection is closed by a thread of its own.
        read(&pool).await.unwrap();
    };
    assert_found_on_real_clock(test, "no such table");
}

#[tokio::test]
async fn plain_tokio() {
    let pool = database().await;
    // SQLite's thread may answer within the first poll, and then nothing is cancelled.
    for _ in 0..1000 {
        work().await;
        lose_select(read(&pool)).await;
        work().await;

        let result = read(&pool).await;
        if let Err(error) = result {
            assert!(error.to_string().contains("no such table"), "{error}");
            return;
        }
    }
    panic!("the database survived");
}
