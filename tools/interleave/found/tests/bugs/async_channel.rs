//! A lost wakeup in async-channel.
//!
//! The test expects the correct behavior, so `cargo interleave test` finds a schedule in which it
//! panics or deadlocks.

use std::pin::pin;
use std::thread;

use futures_executor::block_on;

use crate::let_others_block;

/// A `recv` future can stay on the channel's wait list after it has completed, until it is dropped.
/// The wakeup for the second message then goes to that future, and the consumer stays blocked.
#[test]
fn a_completed_recv_does_not_take_the_next_wakeup() {
    let (sender, receiver) = async_channel::unbounded();
    let first_sender = sender.clone();
    let producer = thread::spawn(move || first_sender.try_send(1).unwrap());
    let mut completed = pin!(receiver.recv());
    assert_eq!(block_on(completed.as_mut()), Ok(1));
    producer.join().unwrap();

    let second_receiver = receiver.clone();
    let consumer = thread::spawn(move || second_receiver.recv_blocking());
    let_others_block();
    sender.try_send(2).unwrap();
    assert_eq!(consumer.join().unwrap(), Ok(2));
}
