//! A well-known mistake with broadcast channels. The test passes by showing the damage.
//!
//! Mistakes that need a particular thread schedule are in `tests/schedules/mistakes.rs`.

use tokio::sync::broadcast;

/// A subscriber reads tokio's broadcast channel in a `while let Ok(..)` loop, and falls behind.
///
/// The channel reports the lag as an error, so the loop ends although two messages are waiting.
/// Match on `RecvError::Lagged` and continue.
#[tokio::test]
async fn a_while_let_ok_loop_stops_at_the_first_lag() {
    let (sender, mut subscriber) = broadcast::channel(2);
    for number in 1..=3 {
        sender.send(number).unwrap();
    }
    drop(sender);

    let mut received = Vec::new();
    while let Ok(message) = subscriber.recv().await {
        received.push(message);
    }

    assert_eq!(subscriber.len(), 2);
    assert!(received.is_empty());
}
