//! Cancel safety of the hub's `subscribe`, `publish` and `close`, which are async only in the
//! channel variant.
//!
//! `holds` reruns a test once for every point at which a future wrapped in `cancel_anywhere` can be
//! dropped. The wrapper returns `None` if it dropped the future, and otherwise `Some(output)`.

use std::sync::Arc;

use broadcast_hub::channel::Hub;
use cancel_anywhere::{cancel_anywhere, holds};

#[test]
fn a_cancelled_subscribe_leaves_no_subscription_behind() {
    holds(async || {
        let hub = Hub::new(1);
        let mut witness = hub.subscribe().await;
        let subscriber = cancel_anywhere(hub.subscribe()).await;

        // Once the witness has the message, only another subscription can be holding on to it.
        let message = Arc::new(());
        hub.publish(Arc::clone(&message)).await;
        witness.recv().await.unwrap();

        let others = usize::from(subscriber.is_some());
        assert_eq!(hub.subscriber_count(), 1 + others);
        assert_eq!(Arc::strong_count(&message), 1 + others);
    });
}

#[test]
fn a_cancelled_publish_reaches_no_subscriber() {
    holds(async || {
        let hub = Hub::new(1);
        let mut subscriber = hub.subscribe().await;
        let published = cancel_anywhere(hub.publish(7)).await;

        drop(hub);
        let received = subscriber.recv().await;
        assert_eq!(received.is_some(), published.is_some());
    });
}

#[test]
fn a_cancelled_close_leaves_the_hub_open() {
    holds(async || {
        let hub = Hub::new(1);
        let mut subscriber = hub.subscribe().await;
        let closed = cancel_anywhere(hub.close()).await;

        hub.publish(7).await;
        let received = subscriber.recv().await;
        assert_eq!(received.is_none(), closed.is_some());
    });
}
