//! The part of the `oneshot` crate that the pool uses, built on the checker's bounded channel.
//!
//! The `interleave` checker can only schedule threads that block on its own primitives. `main.rs`
//! therefore exposes these items under the name `oneshot`, so that the pool's unchanged source uses
//! them in the schedule tests.

use std::pin::Pin;

use interleave::{RecvError, Sender};

/// Receives a single value, either by blocking in `recv` or by being awaited.
pub struct Receiver<T>(interleave::Receiver<T>);

pub fn channel<T>() -> (Sender<T>, Receiver<T>) {
    let (sender, receiver) = interleave::bounded(1);
    (sender, Receiver(receiver))
}

impl<T> Receiver<T> {
    pub fn recv(self) -> Result<T, RecvError> {
        self.0.recv()
    }
}

impl<T: Send + 'static> IntoFuture for Receiver<T> {
    type Output = Result<T, RecvError>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { self.0.recv_async().await })
    }
}
