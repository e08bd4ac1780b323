//! bb8 0.9.1: a cancelled `get` counts in `pending_gets` forever.
//!
//! `PoolInner::get` records its start before it waits and its end after it. A guard that records
//! the end when it is dropped would fix that. Only the statistic is wrong: the pool keeps working,
//! and its own `connection_timeout` is counted correctly.
//!
//! The tests assert that the bug is still there: `checker` finds it with cancel-anywhere, and
//! `plain_tokio` reproduces it without.

use std::convert::Infallible;

use bb8::{ManageConnection, Pool};
use cancel_anywhere::Checker;
use cancel_anywhere_found::{MS, compete, hold, work};
use tokio::time::timeout;

use crate::assert_found;

/// Makes dummy connections. Opening and checking one takes a moment, so either can be cancelled.
struct Manager;

impl ManageConnection for Manager {
    type Connection = ();
    type Error = Infallible;

    async fn connect(&self) -> Result<(), Infallible> {
        work().await;
        Ok(())
    }

    async fn is_valid(&self, _: &mut ()) -> Result<(), Infallible> {
        work().await;
        Ok(())
    }

    fn has_broken(&self, _: &mut ()) -> bool {
        false
    }
}

async fn pool() -> Pool<Manager> {
    Pool::builder().max_size(1).build(Manager).await.unwrap()
}

/// Lets callers that may be cancelled compete for one connection, until all of them have ended.
async fn state_after_competing() -> bb8::State {
    let pool = compete(pool().await, async |pool| hold(pool.get().await.unwrap()).await).await;
    pool.state()
}

#[test]
fn checker() {
    let result = Checker::new().run(async || {
        let pending = state_after_competing().await.statistics.pending_gets();
        assert!(pending == 0, "{pending} gets are pending");
    });
    assert_found(result, "1 gets are pending");
}

#[test]
fn no_connection_is_lost() {
    Checker::new().holds(async || assert_eq!(state_after_competing().await.idle_connections, 1));
}

#[tokio::test]
async fn plain_tokio() {
    let pool = pool().await;
    let connection = pool.get().await.unwrap();

    for _ in 0..5 {
        let result = timeout(MS, pool.get()).await;
        assert!(result.is_err(), "the only connection is in use");
    }
    drop(connection);

    assert_eq!(pool.state().statistics.pending_gets(), 5);
}
