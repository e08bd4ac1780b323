//! Well-known mistakes in publish/subscribe.
//!
//! Each test passes by showing the wrong behavior, and its comment says how to avoid it.

use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::sleep;

/// A subscriber unsubscribes while a message is being delivered, and the list is edited in place.
///
/// The next subscriber moves into the position that the loop has just visited, and is skipped.
/// Deliver to a copy of the list.
#[test]
fn unsubscribing_during_delivery_skips_a_subscriber() {
    let mut subscribers = vec!["Alice", "Bob", "Carol"];
    let mut delivered = Vec::new();

    let mut index = 0;
    while index < subscribers.len() {
        let name = subscribers[index];
        delivered.push(name);
        if name == "Alice" {
            // Alice unsubscribes when she receives the message.
            subscribers.remove(index);
        }
        index += 1;
    }

    assert_eq!(delivered, ["Alice", "Carol"], "Bob was subscribed the whole time");
}

/// Each message is delivered by its own task, so that a slow delivery delays no other.
///
/// A later message overtakes an earlier one. Give each subscriber a queue instead.
#[tokio::test(start_paused = true)]
async fn a_task_per_message_loses_the_order() {
    let (sender, mut subscriber) = mpsc::channel(10);
    for (message, delay_seconds) in [("account opened", 2), ("100 deposited", 1)] {
        let sender = sender.clone();
        tokio::spawn(async move {
            #[expect(clippy::disallowed_methods, reason = "the clock is paused")]
            sleep(Duration::from_secs(delay_seconds)).await;
            sender.send(message).await.unwrap();
        });
    }

    assert_eq!(subscriber.recv().await, Some("100 deposited"), "the account is not open yet");
}
