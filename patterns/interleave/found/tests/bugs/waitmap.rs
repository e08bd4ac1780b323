use std::thread;

use futures_executor::block_on;
use waitmap::WaitMap;

use crate::{let_others_block, poll_once};

/// The cancelled future removes the waker at its old index, which now belongs to another task.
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
