//! A lost wakeup in waitmap, a map in which tasks can wait for a key.
//!
//! The test expects the correct behavior, so `cargo interleave test` finds a schedule in which it
//! panics or deadlocks. A future that is polled by hand with `poll_once` stands for an async task.

use std::thread;

use futures_executor::block_on;
use waitmap::WaitMap;

use crate::{let_others_block, poll_once};

/// Dropping the cancelled future removes the waker at its old index, which by then belongs to the
/// second waiter. The `insert` therefore does not wake that waiter.
#[test]
fn dropping_a_cancelled_wait_does_not_affect_a_later_one() {
    let map = WaitMap::<String, u32>::new();
    let mut cancelled = Box::pin(map.wait("key"));
    assert!(poll_once(cancelled.as_mut()).is_pending());
    map.cancel("key");

    thread::scope(|scope| {
        scope.spawn(|| assert!(block_on(map.wait("key")).is_some()));
        let_others_block();
        drop(cancelled);
        map.insert("key".to_owned(), 1);
    });
}
