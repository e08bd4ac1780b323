use std::thread;

use crossfire::mpmc;
use futures_executor::block_on;

use crate::{let_others_block, poll_once};

/// The second task takes the message for which the first was woken. The wakeup for the next
/// message goes to the second task, which no longer needs it.
#[test]
fn two_messages_reach_two_tasks() {
    let (sender, receiver) = mpmc::unbounded_async();
    let first_receiver = receiver.clone();
    let first_task = thread::spawn(move || block_on(first_receiver.recv()));
    let_others_block();
    let mut second_task = Box::pin(receiver.recv());
    assert!(poll_once(second_task.as_mut()).is_pending());

    sender.try_send(1).unwrap();
    let second_sender = sender.clone();
    let producer = thread::spawn(move || second_sender.try_send(2));
    let _ = poll_once(second_task.as_mut());
    drop(second_task);

    first_task.join().unwrap().unwrap();
    producer.join().unwrap().unwrap();
}

/// The sender sees that the first task is waiting, and wakes it although it was cancelled meanwhile.
#[test]
fn a_cancelled_recv_passes_its_wakeup_on() {
    let (sender, receiver) = mpmc::unbounded_async();
    let mut cancelled = Box::pin(receiver.recv());
    assert!(poll_once(cancelled.as_mut()).is_pending());
    let other_receiver = receiver.clone();
    let other_task = thread::spawn(move || block_on(other_receiver.recv()));
    let_others_block();

    let other_sender = sender.clone();
    let producer = thread::spawn(move || other_sender.try_send(1));
    drop(cancelled);

    assert_eq!(other_task.join().unwrap(), Ok(1));
    producer.join().unwrap().unwrap();
}
