//! Tests of what happens to the pool when a call to `run` is cancelled or no longer polled.
//!
//! `holds` reruns a test on a paused clock, once for every point at which a marked call can be
//! interrupted. There, `cancel_anywhere` drops the call, and `stall_anywhere` keeps it but stops
//! polling it.

#![expect(clippy::disallowed_methods, reason = "the tests sleep on a paused clock")]

use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use cancel_anywhere::{Checker, cancel_anywhere, holds, stall_anywhere};
use pool::Pool;
use tokio::task::{JoinSet, yield_now};
use tokio::time::sleep;

/// A fake connection that panics if it is used again after a request was cancelled halfway.
struct Connection {
    has_unread_reply: bool,
}

impl Connection {
    async fn open() -> Result<Self, Infallible> {
        let mut connection = Self { has_unread_reply: false };
        connection.round_trip().await;
        Ok(connection)
    }

    async fn ping(mut self) -> Option<Self> {
        self.round_trip().await;
        Some(self)
    }

    async fn round_trip(&mut self) {
        assert!(!self.has_unread_reply, "a connection was reused after a cancelled request");
        self.has_unread_reply = true;
        sleep(Duration::from_secs(1)).await;
        self.has_unread_reply = false;
    }
}

fn pool_of_one() -> Pool<Connection, Infallible> {
    Pool::new(1, Connection::open, Connection::ping, |_| true)
}

async fn request(pool: Pool<Connection, Infallible>) {
    let work = async |connection: &mut Connection| {
        connection.round_trip().await;
        Ok(())
    };
    pool.run(work).await.unwrap();
}

/// The first caller creates the connection. The others wait for it, and then check it.
#[test]
fn a_cancelled_run_blocks_no_other_caller_and_its_resource_is_replaced() {
    holds(async || {
        let pool = pool_of_one();
        let mut callers = JoinSet::new();
        callers.spawn(cancel_anywhere(request(pool.clone())));
        callers.spawn(cancel_anywhere(request(pool.clone())));
        callers.spawn(cancel_anywhere(request(pool.clone())));
        callers.join_all().await;
        assert_eq!(pool.in_use(), 0);

        request(pool.clone()).await;
        assert_eq!(pool.size(), 1);
    });
}

/// This deadlock is known as a futurelock: the stalled call is handed the only connection, and
/// never returns it. `Checker::run` is like `holds`, but returns the failure instead of panicking.
#[test]
fn a_call_that_is_kept_but_not_polled_blocks_other_callers() {
    let result = Checker::new().run(async || {
        let pool = pool_of_one();
        tokio::spawn(request(pool.clone()));
        yield_now().await;

        let mut kept = pin!(request(pool.clone()));
        stall_anywhere(&mut kept).await;
        request(pool).await;
    });

    let trace = result.unwrap_err().to_string();
    assert!(trace.contains("stalled here") && trace.contains("hangs here"), "{trace}");
}

/// Spawning the call avoids the futurelock, because the runtime keeps polling it.
#[test]
fn a_spawned_call_blocks_no_other_caller_if_its_handle_is_not_polled() {
    holds(async || {
        let pool = pool_of_one();
        let mut kept = tokio::spawn(request(pool.clone()));
        stall_anywhere(&mut kept).await;
        request(pool).await;
    });
}
