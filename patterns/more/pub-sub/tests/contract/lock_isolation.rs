//! Tests a guarantee that only the lock variant of `PubSub` gives: each pattern has its own buffer.
//!
//! In the channel variant all topics share one buffer, so a busy topic can push out the messages of
//! a quiet one.

use pub_sub::lock::{PubSub, Received};

#[tokio::test]
async fn a_busy_topic_does_not_displace_a_quiet_one_in_the_lock_variant() {
    let pub_sub = PubSub::new(1);
    let mut quiet = pub_sub.subscribe("quiet").unwrap();
    let _busy = pub_sub.subscribe("busy").unwrap();

    pub_sub.publish("quiet", 0);
    for number in 1..10 {
        pub_sub.publish("busy", number);
    }
    drop(pub_sub);

    let Received { missed, message } = quiet.recv().await.unwrap();
    assert_eq!(missed, 0);
    assert_eq!(message.body, 0);
}
