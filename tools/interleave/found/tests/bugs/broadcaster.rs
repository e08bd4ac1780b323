//! A lost message in broadcaster, a channel in which every clone receives every message.
//!
//! The test expects the correct behavior, so `cargo interleave test` finds a schedule in which it
//! panics or deadlocks.

use std::thread;

use broadcaster::BroadcastChannel;
use futures_executor::block_on;

/// If a receiver is dropped during `send`, the call stops there and skips the receivers after it.
/// `remaining` then misses the first message and gets the second.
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
