//! mobc 0.9.0: a `get` that is cancelled or times out counts in `wait_count` forever.
//!
//! `get_or_create_conn` increments the count before it waits for a permit, and decrements it
//! afterwards. A guard would fix that. The field is documented as "the total number of connections
//! waited for", but a wait that succeeds does not add to it, so it is not a total either. Only the
//! statistic is wrong.
//!
//! The tests assert that the bug is still there: `checker` finds it with cancel-anywhere, and
//! `plain_tokio` reproduces it without.

use std::convert::Infallible;

use cancel_anywhere::Checker;
use cancel_anywhere_found::{MS, compete, hold, work};
use mobc::Pool;

use crate::assert_found;

/// Makes dummy connections. Opening and checking one takes a moment, so either can be cancelled.
struct Manager;

#[mobc::async_trait]
impl mobc::Manager for Manager {
    type Connection = ();
    type Error = Infallible;

    async fn connect(&self) -> Result<(), Infallible> {
        work().await;
        Ok(())
    }

    async fn check(&self, (): ()) -> Result<(), Infallible> {
        work().await;
        Ok(())
    }
}

/// Lets callers that may be cancelled compete for one connection, until all of them have ended.
async fn state_after_competing() -> mobc::State {
    let pool = Pool::builder().max_open(1).get_timeout(None).build(Manager);
    let pool = compete(pool, async |pool| hold(pool.get().await.unwrap()).await).await;
    pool.state().await
}

#[test]
fn checker() {
    let result = Checker::new().run(async || {
        let waiting = state_after_competing().await.wait_count;
        assert!(waiting == 0, "{waiting} gets are waiting");
    });
    assert_found(result, "1 gets are waiting");
}

#[test]
fn no_connection_is_lost() {
    Checker::new().holds(async || {
        let state = state_after_competing().await;
        assert_eq!(state.connections, 1);
        assert_eq!(state.in_use, 0);
    });
}

#[tokio::test]
async fn plain_tokio() {
    let pool = Pool::builder().max_open(1).build(Manager);
    let connection = pool.get().await.unwrap();

    for _ in 0..5 {
        let result = pool.get_timeout(MS).await;
        assert!(result.is_err(), "the only connection is in use");
    }
    drop(connection);

    assert_eq!(pool.state().await.wait_count, 5);
}
