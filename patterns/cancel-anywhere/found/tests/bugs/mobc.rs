//! mobc 0.9.0: a `get` that is cancelled or times out counts in `wait_count` forever.
//!
//! `get_or_create_conn` increments the count before it waits for a permit, and decrements it
//! afterwards. A guard would fix that. The field is documented as "the total number of connections
//! waited for", but a wait that succeeds does not add to it, so it is not a total either. Only the
//! statistic is wrong.

use std::convert::Infallible;

use cancel_anywhere::Checker;
use cancel_anywhere_found::{MS, compete, hold, work};
use mobc::Pool;

use crate::assert_found;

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

async fn state_after_competing() -> mobc::State {
    let pool = Pool::builder().max_open(1).get_timeout(None).build(Manager);
    compete(pool, async |pool| hold(pool.get().await.unwrap()).await).await.state().await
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
        assert_eq!((state.connections, state.in_use), (1, 0));
    });
}

#[tokio::test]
async fn plain_tokio() {
    let pool = Pool::builder().max_open(1).build(Manager);
    let connection = pool.get().await.unwrap();
    for _ in 0..5 {
        assert!(pool.get_timeout(MS).await.is_err());
    }
    drop(connection);
    assert_eq!(pool.state().await.wait_count, 5);
}
