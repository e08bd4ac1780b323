//! Bugs in flume's channels: four lost wakeups, and a `Selector` that performs two operations.
//!
//! Each test expects the correct behavior, so `cargo interleave test` finds a schedule in which it
//! panics or deadlocks. A future that is polled by hand with `poll_once` stands for an async task.

use std::thread;

use flume::Selector;
use futures_executor::block_on;

use crate::{let_others_block, poll_once};

/// The cancelled task passes its wakeup on to the thread, which checks only its own empty slot and
/// blocks again, now without being on the wait list.
#[test]
fn recv_gets_the_message_that_a_cancelled_task_left() {
    let (sender, receiver) = flume::unbounded();
    let mut task = Box::pin(receiver.recv_async());
    assert!(poll_once(task.as_mut()).is_pending());
    let blocking_receiver = receiver.clone();
    let consumer = thread::spawn(move || blocking_receiver.recv());
    let_others_block();

    sender.send(1).unwrap();
    drop(task);
    assert_eq!(consumer.join().unwrap(), Ok(1));
}

/// The selector is woken for the first message, but the main thread takes it. The wakeup has
/// removed the selector from the wait list, so the second message does not wake it.
#[test]
fn a_selector_that_lost_one_message_gets_the_next() {
    let (sender, receiver) = flume::unbounded();

    thread::scope(|scope| {
        scope.spawn(|| Selector::new().recv(&receiver, Result::unwrap).wait());
        let_others_block();

        sender.send(1).unwrap();
        if receiver.try_recv().is_ok() {
            let_others_block();
            sender.send(2).unwrap();
        }
    });
}

/// The first task is woken for a message that the second takes. It checks the queue and then
/// rejoins the wait list, so it misses a message that is sent between the two steps.
#[test]
fn two_messages_reach_two_tasks() {
    let (sender, receiver) = flume::unbounded();
    let receive = || block_on(receiver.recv_async()).unwrap();

    thread::scope(|scope| {
        scope.spawn(receive);
        let_others_block();

        sender.send(1).unwrap();
        scope.spawn(receive);
        sender.send(2).unwrap();
    });
}

/// The selector offers to send a request or to receive an event. The consumer can take the request
/// while the selector is receiving the event, so both happen but only one is reported.
#[test]
fn a_selector_performs_only_the_operation_that_it_reports() {
    let (request_sender, requests) = flume::bounded(0);
    let (event_sender, events) = flume::unbounded();
    let selector = thread::spawn(move || {
        Selector::new().send(&request_sender, 7, |_| "sent").recv(&events, |_| "received").wait()
    });

    let consumer = thread::spawn(move || requests.recv());
    let _ = event_sender.send(1);

    let reported = selector.join().unwrap();
    let request = consumer.join().unwrap();
    assert_eq!(reported == "sent", request.is_ok(), "reported {reported:?}, delivered {request:?}");
}

/// `drain` empties the full channel, but leaves the producer blocked.
#[test]
fn drain_wakes_a_blocked_sender() {
    let (sender, receiver) = flume::bounded(1);
    sender.send(1).unwrap();
    let producer = thread::spawn(move || sender.send(2));
    let_others_block();

    assert_eq!(receiver.drain().count(), 1);
    producer.join().unwrap().unwrap();
}
