//! sqlx 0.9.1: cancelling a nested `commit` makes the outer transaction fail.
//!
//! The server has released the savepoint, but `PgTransactionManager::commit` lowers its depth only
//! after the reply. The dropped `Transaction` therefore rolls back to a savepoint that no longer
//! exists, which aborts the outer transaction. Unlike a cancelled `begin`, this returns an error.
//!
//! The tests assert that the bug is still there: `checker` finds it with cancel-anywhere, and
//! `plain_tokio` reproduces it without.

use cancel_anywhere::cancel_anywhere;
use sqlx::Connection;

use crate::sqlx_nested_begin::rows_committed_around;
use crate::{assert_found_on_real_clock, lose_select};

/// The server's error names the savepoint that no longer exists.
const SYMPTOM: &str = "_sqlx_savepoint_1";

#[test]
fn checker() {
    let test = async || {
        let rows = rows_committed_around(async |outer| {
            let inner = outer.begin().await.unwrap();
            cancel_anywhere(inner.commit()).await;
        });
        assert_eq!(rows.await.map_err(|error| error.to_string()), Ok(vec![1, 2]));
    };
    assert_found_on_real_clock(test, SYMPTOM);
}

#[tokio::test]
async fn plain_tokio() {
    // The server may answer within the first poll, and then nothing is cancelled.
    for _ in 0..100 {
        let rows = rows_committed_around(async |outer| {
            let inner = outer.begin().await.unwrap();
            lose_select(inner.commit()).await;
        });
        if let Err(error) = rows.await {
            assert!(error.to_string().contains(SYMPTOM), "{error}");
            return;
        }
    }
    panic!("the outer transaction never failed");
}
