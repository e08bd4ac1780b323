use std::thread;

use deadqueue::unlimited::Queue;
use futures_executor::block_on;

/// `wait_empty` checks the queue first and subscribes afterwards.
#[test]
fn wait_empty_returns_once_the_queue_is_empty() {
    let queue = Queue::new();
    queue.push(1);
    thread::scope(|scope| {
        scope.spawn(|| queue.try_pop());
        block_on(queue.wait_empty());
    });
}

/// The consumer that takes the counter to zero can be the first to pop its item.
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
