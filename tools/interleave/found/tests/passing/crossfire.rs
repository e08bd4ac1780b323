//! Two threads that receive from one blocking channel of crossfire.
//!
//! `cargo interleave test` runs this test under many thread schedules, and has found none that
//! fails.

use std::thread;

use crossfire::mpmc;

#[test]
fn two_messages_reach_two_threads() {
    let (sender, receiver) = mpmc::unbounded_blocking();
    let other_receiver = receiver.clone();
    let consumer = thread::spawn(move || other_receiver.recv().unwrap());
    let producer = thread::spawn(move || {
        sender.send(1).unwrap();
        sender.send(2).unwrap();
    });

    let received = [receiver.recv().unwrap(), consumer.join().unwrap()];
    assert!(matches!(received, [1, 2] | [2, 1]));
    producer.join().unwrap();
}
