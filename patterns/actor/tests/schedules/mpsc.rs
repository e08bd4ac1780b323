//! A model of `tokio::sync::mpsc` for the schedule tests. `main.rs` puts it in place of the real
//! one.
//!
//! It wraps the checker's own model and adds two things that the actor depends on:
//! `Sender::closed`, and that a message which is sent while the receiver is being dropped can stay
//! in the channel.

use std::mem;

pub use shuttle_tokio::sync::mpsc::error;
use shuttle_tokio::sync::mpsc::error::SendError;
use shuttle_tokio::sync::{mpsc, watch};

pub struct Sender<T> {
    messages: mpsc::Sender<T>,
    receiver_alive: watch::Receiver<()>,
}

pub struct Receiver<T> {
    messages: mpsc::Receiver<T>,
    /// Never sends. Dropping it is what wakes [`Sender::closed`].
    _alive: watch::Sender<()>,
}

pub fn channel<T>(capacity: usize) -> (Sender<T>, Receiver<T>) {
    let (sender, receiver) = mpsc::channel(capacity);
    let (alive, receiver_alive) = watch::channel(());
    (Sender { messages: sender, receiver_alive }, Receiver { messages: receiver, _alive: alive })
}

impl<T> Sender<T> {
    pub async fn send(&self, message: T) -> Result<(), SendError<T>> {
        if self.messages.is_closed() {
            return Err(SendError(message));
        }

        let sent = self.messages.send(message).await;
        if let Err(too_late) = sent {
            // The receiver was dropped after the check. Like tokio, report success and keep the
            // message alive, so that a reply channel inside it is never closed.
            mem::forget(too_late);
        }
        Ok(())
    }

    /// Waits until the receiver has been dropped.
    pub async fn closed(&self) {
        let _ = self.receiver_alive.clone().changed().await;
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        Self { messages: self.messages.clone(), receiver_alive: self.receiver_alive.clone() }
    }
}

impl<T> Receiver<T> {
    pub async fn recv(&mut self) -> Option<T> {
        self.messages.recv().await
    }
}
