//! Race conditions in how deadqueue announces that a queue has become empty.
//!
//! Each test expects the correct behavior, so `cargo interleave test` finds a schedule in which it
//! panics or deadlocks.

use std::thread;

use deadqueue::unlimited::Queue;
use futures_executor::block_on;

/// `wait_empty` checks the queue first and subscribes afterwards. If the last item is popped
/// between the two steps, it waits forever.
#[test]
fn wait_empty_returns_once_the_queue_is_empty() {
    let queue = Queue::new();
    queue.push(1);

    thread::scope(|scope| {
        scope.spawn(|| queue.try_pop());
        block_on(queue.wait_empty());
    });
}

/// A consumer decrements a counter and then pops its item. The one that reaches zero notifies the
/// subscribers, although the other may not have popped its item yet.
#[test]
fn the_queue_is_empty_when_subscribers_are_notified() {
    let queue = Queue::new();
    queue.push(1);
    queue.push(2);
    let mut emptied = queue.subscribe_empty();

    thread::scope(|scope| {
        scope.spawn(|| queue.try_pop());
        scope.spawn(|| queue.try_pop());
        block_on(emptied.changed()).unwrap();
        assert!(queue.is_empty());
    });
}
