use std::thread;

use broadcaster::BroadcastChannel;
use futures_executor::block_on;

/// `send` stops at the dropped receiver and skips those after it.
#[test]
fn dropping_one_receiver_does_not_affect_the_others() {
    let sender = BroadcastChannel::new();
    let dropped = sender.clone();
    let mut remaining = sender.clone();
    thread::scope(|scope| {
        scope.spawn(move || drop(dropped));
        let _ = block_on(sender.send(&1));
    });

    block_on(sender.send(&2)).unwrap();
    assert_eq!(block_on(remaining.recv()), Some(1));
}
