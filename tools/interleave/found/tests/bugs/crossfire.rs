//! Lost wakeups in the async channel of crossfire. In both tests, a consumer stays blocked although
//! a message is queued.
//!
//! Each test expects the correct behavior, so `cargo interleave test` finds a schedule in which it
//! panics or deadlocks. A future that is polled by hand with `poll_once` stands for an async task.

use std::thread;

use crossfire::mpmc;
use futures_executor::block_on;

use crate::{let_others_block, poll_once};

/// Two receivers wait for two messages. The consumer is woken for the first message, but the
/// competing future takes it. If the second message arrives while that future is completing, the
/// wakeup goes to the future, which discards it.
#[test]
fn two_messages_reach_two_tasks() {
    let (sender, receiver) = mpmc::unbounded_async();

    // The consumer is first on the wait list, and the competing future is second.
    let consumer_receiver = receiver.clone();
    let consumer = thread::spawn(move || block_on(consumer_receiver.recv()));
    let_others_block();
    let mut competitor = Box::pin(receiver.recv());
    assert!(poll_once(competitor.as_mut()).is_pending());

    sender.try_send(1).unwrap();
    let producer_sender = sender.clone();
    let producer = thread::spawn(move || producer_sender.try_send(2));

    // The competitor takes at most one message, so there is always one for the consumer.
    let _ = poll_once(competitor.as_mut());
    drop(competitor);

    assert!(consumer.join().unwrap().is_ok());
    producer.join().unwrap().unwrap();
}

/// The sender sees that the first future is waiting, and then wakes it. If the future is dropped
/// between the two steps, the wakeup is not passed on to the consumer that waits behind it.
#[test]
fn a_cancelled_recv_passes_its_wakeup_on() {
    let (sender, receiver) = mpmc::unbounded_async();

    // The future that will be cancelled is first on the wait list, and the consumer is second.
    let mut cancelled = Box::pin(receiver.recv());
    assert!(poll_once(cancelled.as_mut()).is_pending());
    let consumer_receiver = receiver.clone();
    let consumer = thread::spawn(move || block_on(consumer_receiver.recv()));
    let_others_block();

    // The send races with the cancellation.
    let producer_sender = sender.clone();
    let producer = thread::spawn(move || producer_sender.try_send(1));
    drop(cancelled);

    assert_eq!(consumer.join().unwrap(), Ok(1));
    producer.join().unwrap().unwrap();
}
