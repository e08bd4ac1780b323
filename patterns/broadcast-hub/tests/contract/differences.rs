//! The variants differ in which messages a slow subscriber misses.

use broadcast_hub::{channel, lock};

#[tokio::test]
async fn the_lock_variant_drops_the_oldest_messages() {
    let hub = lock::Hub::new(2);
    let mut slow = hub.subscribe();
    for number in 1..=5 {
        hub.publish(number);
    }
    drop(hub);

    assert_eq!(slow.recv().await, Some((3, 4)));
    assert_eq!(slow.recv().await, Some((0, 5)));
}

#[tokio::test]
async fn the_channel_variant_drops_the_newest_messages() {
    let hub = channel::Hub::new(2);
    let mut slow = hub.subscribe().await;
    for number in 1..=5 {
        hub.publish(number).await;
    }
    drop(hub);

    assert_eq!(slow.recv().await, Some((0, 1)));
    assert_eq!(slow.recv().await, Some((0, 2)));
    assert_eq!(slow.recv().await, None);
}
