//! Cancel safety. `holds` reruns a test once for every point at which a marked call can be dropped.

#![expect(clippy::disallowed_methods, reason = "the test sleeps on a paused clock")]

use std::time::Duration;

use cancel_anywhere::{cancel_anywhere, holds};
use tokio::time::sleep;

use super::variant::PubSub;

#[test]
fn a_cancelled_recv_loses_no_message_and_no_missed_count() {
    holds(async || {
        let pub_sub = PubSub::new(2);
        let mut subscriber = pub_sub.subscribe("news").unwrap();
        tokio::spawn(async move {
            for burst in [&["news"][..], &["news", "news", "news", "other", "other"], &["news"]] {
                for topic in burst {
                    pub_sub.publish(topic, ());
                }
                sleep(Duration::from_secs(1)).await;
            }
        });

        let mut received_or_missed = 0;
        loop {
            let Some(next) = cancel_anywhere(subscriber.recv()).await else { continue };
            let Some((missed, _)) = next else { break };
            received_or_missed += missed + 1;
        }
        assert_eq!(received_or_missed, 5);
    });
}
