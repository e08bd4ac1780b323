use std::thread;

/// The receiver frees the slot only if it holds the last `Arc` of the message, and `try_send`
/// keeps one until it returns.
#[test]
fn receiving_a_message_frees_its_slot() {
    let (sender, receiver) = barrage::bounded(1);
    thread::scope(|scope| {
        scope.spawn(|| assert_eq!(receiver.recv(), Ok(1)));
        sender.try_send(1).unwrap();
    });
    assert!(sender.try_send(2).is_ok(), "the empty channel is full");
}

/// The sender sends and disconnects after `recv` checked the queue and before it counts senders.
#[test]
fn the_last_message_arrives_before_the_disconnect() {
    let (sender, receiver) = barrage::unbounded();
    let producer = thread::spawn(move || sender.send(1).unwrap());
    assert_eq!(receiver.recv(), Ok(1));
    producer.join().unwrap();
}
