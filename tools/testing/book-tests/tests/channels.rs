//! Backs the claim on the page "Which channel should I use?" that kanal's `recv` is not cancel safe.
//!
//! Both tests poll a `recv` once so that it waits, send a message, and drop the `recv` at the end of
//! the block without polling it again.

use std::pin::pin;
use std::task::{Context, Waker};

/// If `select!` or a timeout cancels a `recv` just after a `send`, the message is lost.
#[test]
fn kanal_loses_a_message() {
    let (sender, receiver) = kanal::bounded_async(1);
    {
        let mut cancelled = pin!(receiver.recv());
        let poll = cancelled.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        assert!(poll.is_pending());

        let is_sent = sender.try_send("for Anna").unwrap();
        assert!(is_sent);
    }
    assert_eq!(receiver.try_recv().unwrap(), None);
}

/// tokio's `recv` is cancel safe.
#[test]
fn tokio_keeps_the_message() {
    let (sender, mut receiver) = tokio::sync::mpsc::channel(1);
    {
        let mut cancelled = pin!(receiver.recv());
        let poll = cancelled.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        assert!(poll.is_pending());

        sender.try_send("for Anna").unwrap();
    }
    assert_eq!(receiver.try_recv(), Ok("for Anna"));
}
