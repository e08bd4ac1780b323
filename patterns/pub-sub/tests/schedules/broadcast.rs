//! A replacement for `tokio::sync::broadcast`, of which the model checker has no model.
//!
//! `main.rs` compiles the channel variant against this module. It wraps the real channel, and lets
//! the checker switch threads before each call. The calls themselves are trusted to be atomic.

use std::sync::atomic::{AtomicBool, Ordering};

use real_tokio::sync::broadcast;
pub use real_tokio::sync::broadcast::error;

#[derive(Clone, Debug)]
pub struct Sender<T>(broadcast::Sender<T>);

#[derive(Debug)]
pub struct Receiver<T>(broadcast::Receiver<T>);

impl<T> Sender<T> {
    pub fn new(capacity: usize) -> Self {
        Self(broadcast::Sender::new(capacity))
    }

    pub fn subscribe(&self) -> Receiver<T> {
        allow_preemption();
        Receiver(self.0.subscribe())
    }

    pub fn send(&self, value: T) -> Result<usize, error::SendError<T>> {
        allow_preemption();
        self.0.send(value)
    }
}

impl<T: Clone> Receiver<T> {
    pub async fn recv(&mut self) -> Result<T, error::RecvError> {
        allow_preemption();
        self.0.recv().await
    }

    pub fn len(&self) -> usize {
        allow_preemption();
        self.0.len()
    }
}

/// The checker can preempt a thread at any operation on one of its atomics.
fn allow_preemption() {
    AtomicBool::new(false).store(true, Ordering::SeqCst);
}
