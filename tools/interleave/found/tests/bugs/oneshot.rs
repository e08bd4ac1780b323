//! A use after free in oneshot.
//!
//! The test needs no assertion, because `cargo interleave test` reports an atomic operation on
//! freed memory.

use std::pin::Pin;
use std::thread;

use crate::poll_once;

/// The receiver must wait until the sender has taken the waker. It mistakes the state that it wrote
/// itself for the sender's answer, and frees the channel while `send` is still using it.
#[test]
fn a_polled_receiver_can_be_dropped_during_send() {
    let (sender, mut receiver) = oneshot::async_channel();
    assert!(poll_once(Pin::new(&mut receiver)).is_pending());

    let sending = thread::spawn(move || drop(sender.send(1)));
    drop(receiver);
    sending.join().unwrap();
}
