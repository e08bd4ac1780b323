//! Cancel safety of a subscriber's `recv`.
//!
//! `holds` reruns a test once for every point at which a future wrapped in `cancel_anywhere` can be
//! dropped. The wrapper returns `None` if it dropped the future, and otherwise `Some(output)`.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.

#![expect(clippy::disallowed_methods, reason = "the test sleeps on a paused clock")]

use std::time::Duration;

use cancel_anywhere::{cancel_anywhere, holds};
use tokio::time::sleep;

use super::variant::{Hub, Received};

#[test]
fn a_cancelled_recv_loses_no_message_and_no_missed_count() {
    holds(async || {
        let hub = Hub::new(2);
        let mut subscriber = hub.subscribe().await;
        tokio::spawn(async move {
            hub.publish(1).await;
            sleep(Duration::from_secs(1)).await;
            // Three messages at once overflow the capacity of two, so message 2 is missed.
            for number in 2..=4 {
                hub.publish(number).await;
            }
        });

        let mut received = Vec::new();
        loop {
            let Some(next) = cancel_anywhere(subscriber.recv()).await else { continue };
            let Some(Received { missed, message }) = next else { break };
            received.push((missed, message));
        }

        // Each pair is `(missed, message)`.
        assert_eq!(received, [(0, 1), (1, 3), (0, 4)]);
    });
}
