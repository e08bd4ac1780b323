//! Tests that `Subscriber::recv` is cancel safe.
//!
//! `cancel_anywhere` marks a call, and returns `None` if it was cancelled. `holds` reruns a test on
//! a paused clock, once for every point at which a marked call can be dropped.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.

#![expect(clippy::disallowed_methods, reason = "the test sleeps on a paused clock")]

use std::time::Duration;

use cancel_anywhere::{cancel_anywhere, holds};
use tokio::time::sleep;

use super::variant::{PubSub, Received};

#[test]
fn a_cancelled_recv_loses_no_message_and_no_missed_count() {
    holds(async || {
        let pub_sub = PubSub::new(2);
        let mut subscriber = pub_sub.subscribe("news").unwrap();
        tokio::spawn(async move {
            // The second burst exceeds the capacity, so the subscriber misses some of it.
            let bursts: [&[&str]; 3] =
                [&["news"], &["news", "news", "news", "other", "other"], &["news"]];
            for burst in bursts {
                for topic in burst {
                    pub_sub.publish(topic, ());
                }
                sleep(Duration::from_secs(1)).await;
            }
        });

        let mut received_or_missed = 0;
        loop {
            let outcome = cancel_anywhere(subscriber.recv()).await;
            let Some(received) = outcome else { continue };
            let Some(Received { missed, .. }) = received else { break };
            received_or_missed += missed + 1;
        }
        assert_eq!(received_or_missed, 5, "five messages were published to `news`");
    });
}
