//! The blocking iterator of the checker's crossbeam and flume channels.
//!
//! It is generic over [`Receives`], so that one type serves both an owned and a borrowed receiver.

/// The receiving end of a channel.
pub trait Receives {
    /// The type of the messages.
    type Value;

    /// Blocks until a message arrives. Returns `None` once all senders are gone.
    fn next_value(&self) -> Option<Self::Value>;
}

impl<R: Receives> Receives for &R {
    type Value = R::Value;

    fn next_value(&self) -> Option<R::Value> {
        (*self).next_value()
    }
}

/// An iterator that blocks for each message, until all senders are gone.
#[derive(Debug)]
pub struct Iter<R>(pub(super) R);

impl<R: Receives> Iterator for Iter<R> {
    type Item = R::Value;

    fn next(&mut self) -> Option<R::Value> {
        self.0.next_value()
    }
}
