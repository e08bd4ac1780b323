//! The checker's oneshot channel, with one more point at which threads can switch.
//!
//! Dropping a receiver closes the channel. The checker does not switch threads before that drop,
//! so it would never try a `send` between the last `try_recv` and the drop, which loses the value.

use std::ops::{Deref, DerefMut};
use std::pin::Pin;
use std::task::{Context, Poll};

use shuttle_tokio::sync::oneshot;
pub use shuttle_tokio::sync::oneshot::Sender;

pub fn channel<T>() -> (Sender<T>, Receiver<T>) {
    let (sender, receiver) = oneshot::channel();
    (sender, Receiver(receiver))
}

pub struct Receiver<T>(oneshot::Receiver<T>);

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        // The checker can switch threads at the start of this call.
        self.0.close();
    }
}

impl<T> Future for Receiver<T> {
    type Output = Result<T, oneshot::error::RecvError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(context)
    }
}

impl<T> Deref for Receiver<T> {
    type Target = oneshot::Receiver<T>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<T> DerefMut for Receiver<T> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}
