//! Adds two things that tokio's channel has to the checker's model of it: `Sender::closed`, and
//! that a message which is sent while the receiver is being dropped can stay in the channel.

use std::mem;

use shuttle_tokio::sync::mpsc::error::SendError;
use shuttle_tokio::sync::{mpsc, watch};

pub struct Sender<T> {
    messages: mpsc::Sender<T>,
    receiver_alive: watch::Receiver<()>,
}

pub struct Receiver<T> {
    messages: mpsc::Receiver<T>,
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
        if let Err(too_late) = self.messages.send(message).await {
            mem::forget(too_late);
        }
        Ok(())
    }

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
