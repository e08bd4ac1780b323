//! Backs the claim about kanal on the page "Which channel should I use?".

use std::pin::pin;
use std::task::{Context, Waker};

/// If `select!` or a timeout cancels a `recv` just after a `send`, the message is lost.
#[test]
fn kanal_loses_a_message() {
    let (sender, receiver) = kanal::bounded_async(1);
    {
        let mut cancelled = pin!(receiver.recv());
        assert!(cancelled.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        assert!(sender.try_send("for Anna").unwrap());
    }
    assert_eq!(receiver.try_recv().unwrap(), None);
}

/// tokio's `recv` is cancel safe.
#[test]
fn tokio_keeps_the_message() {
    let (sender, mut receiver) = tokio::sync::mpsc::channel(1);
    {
        let mut cancelled = pin!(receiver.recv());
        assert!(cancelled.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        sender.try_send("for Anna").unwrap();
    }
    assert_eq!(receiver.try_recv(), Ok("for Anna"));
}
