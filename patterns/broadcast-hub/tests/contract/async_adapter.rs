//! Gives the hub's lock variant the async methods of the channel variant, so that they share tests.
//!
//! The `main.rs` of the contract tests and of the schedule tests each load this file as their
//! `variant` module, and provide the real lock variant as `super::synchronous`.

#![allow(clippy::unused_async, reason = "the signatures must match the channel variant's")]

use super::synchronous;
pub(crate) use super::synchronous::{Received, Subscriber, TryRecvError};

/// A hub whose async methods complete on their first poll.
#[derive(Clone)]
pub(crate) struct Hub<T> {
    inner: synchronous::Hub<T>,
}

impl<T> Hub<T> {
    pub(crate) fn new(capacity: usize) -> Self {
        Self { inner: synchronous::Hub::new(capacity) }
    }

    pub(crate) async fn subscribe(&self) -> Subscriber<T> {
        self.inner.subscribe()
    }

    pub(crate) async fn publish(&self, message: T) {
        self.inner.publish(message);
    }

    pub(crate) async fn close(&self) {
        self.inner.close();
    }

    pub(crate) fn subscriber_count(&self) -> usize {
        self.inner.subscriber_count()
    }
}
