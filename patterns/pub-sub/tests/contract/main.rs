//! Tests of the in-memory variants' guarantees.
//!
//! Every variant must pass the same tests, so each test file is compiled once per variant and
//! imports that variant as `super::variant`. (`#[path = "."]` finds the files in this folder.)

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]

#[path = "."]
mod channel {
    use pub_sub::channel as variant;
    mod cancellation;
    mod guarantees;
    mod stress;
}

#[path = "."]
mod lock {
    use pub_sub::lock as variant;
    mod cancellation;
    mod guarantees;
    mod stress;
}

mod mistakes;

#[tokio::test]
async fn a_busy_topic_does_not_displace_a_quiet_one_in_the_lock_variant() {
    let pub_sub = pub_sub::lock::PubSub::new(1);
    let mut quiet = pub_sub.subscribe("quiet").unwrap();
    let _busy = pub_sub.subscribe("busy").unwrap();
    pub_sub.publish("quiet", 0);
    for number in 1..10 {
        pub_sub.publish("busy", number);
    }
    drop(pub_sub);

    let (missed, message) = quiet.recv().await.unwrap();
    assert_eq!(missed, 0);
    assert_eq!(message.body, 0);
}
