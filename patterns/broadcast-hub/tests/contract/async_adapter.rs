//! Gives the lock variant the async methods of the channel variant, so that they can share tests.

#![allow(clippy::unused_async, reason = "the signatures must match the channel variant's")]

use super::synchronous;
pub(crate) use super::synchronous::Subscriber;

pub(crate) struct Hub<T>(synchronous::Hub<T>);

impl<T> Hub<T> {
    pub(crate) fn new(capacity: usize) -> Self {
        Self(synchronous::Hub::new(capacity))
    }

    pub(crate) async fn subscribe(&self) -> Subscriber<T> {
        self.0.subscribe()
    }

    pub(crate) async fn publish(&self, message: T) {
        self.0.publish(message);
    }

    pub(crate) async fn close(&self) {
        self.0.close();
    }

    pub(crate) fn subscriber_count(&self) -> usize {
        self.0.subscriber_count()
    }
}
