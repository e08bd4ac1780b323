//! Race conditions in barrage, a broadcast channel.
//!
//! Each test expects the correct behavior, so `cargo interleave test` finds a schedule in which it
//! panics or deadlocks.

use std::thread;

/// The receiver frees a slot only if it holds the last `Arc` of the message, but `try_send` keeps
/// one until it returns. If the message is received before that, the slot is never freed.
#[test]
fn receiving_a_message_frees_its_slot() {
    let (sender, receiver) = barrage::bounded(1);

    thread::scope(|scope| {
        scope.spawn(|| assert_eq!(receiver.recv(), Ok(1)));
        sender.try_send(1).unwrap();
    });

    let second_send = sender.try_send(2);
    assert!(second_send.is_ok(), "the empty channel is full");
}

/// `recv` finds the queue empty and then counts the senders. If the producer sends and disconnects
/// between the two steps, `recv` reports a disconnect although a message is queued.
#[test]
fn the_last_message_arrives_before_the_disconnect() {
    let (sender, receiver) = barrage::unbounded();
    let producer = thread::spawn(move || sender.send(1).unwrap());
    assert_eq!(receiver.recv(), Ok(1));
    producer.join().unwrap();
}
