//! Tests of races between publishing, subscribing and unsubscribing.
//!
//! `holds(2, scenario)` runs a scenario under every schedule with up to two preemptions, and fails
//! if one panics or deadlocks. It returns the number of schedules, which each test checks to be
//! sure that it explored something.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.

use std::thread;

use interleave::{assert_explored, block_on, holds};

use super::variant::{PubSub, Received};

#[test]
fn subscribing_while_the_last_subscriber_leaves_loses_no_message() {
    let schedules = holds(2, || {
        let pub_sub = PubSub::new(1);
        let leaving = pub_sub.subscribe("news").unwrap();
        let leaver = thread::spawn(move || drop(leaving));

        let mut arriving = pub_sub.subscribe("news").unwrap();
        pub_sub.publish("news", 1);
        let Received { missed, message } = block_on(arriving.recv()).unwrap();
        assert_eq!(missed, 0);
        assert_eq!(message.body, 1);
        leaver.join().unwrap();
    });
    assert_explored(schedules, 4..);
}

#[test]
fn every_message_is_received_or_counted_as_missed() {
    let schedules = holds(2, || {
        let pub_sub = PubSub::new(3);
        let mut subscriber = pub_sub.subscribe("news/*").unwrap();
        let publisher = thread::spawn(move || {
            for number in 1..=5 {
                pub_sub.publish(&format!("news/{number}"), number);
            }
        });

        let mut previous = 0;
        while let Some(Received { missed, message }) = block_on(subscriber.recv()) {
            assert_eq!(message.body, previous + missed + 1);
            previous = message.body;
        }
        assert_eq!(previous, 5);
        publisher.join().unwrap();
    });
    assert_explored(schedules, 11..);
}

#[test]
fn a_subscriber_ends_even_if_another_leaves_while_the_pub_sub_is_dropped() {
    let schedules = holds(2, || {
        let pub_sub = PubSub::new(1);
        let leaving = pub_sub.subscribe("news").unwrap();
        let mut staying = pub_sub.subscribe("*").unwrap();
        let leaver = thread::spawn(move || drop(leaving));

        pub_sub.publish("news", 1);
        drop(pub_sub);

        // The subscriber gets the last message, and then the end of its subscription.
        assert!(block_on(staying.recv()).is_some());
        assert_eq!(block_on(staying.recv()), None);
        leaver.join().unwrap();
    });
    assert_explored(schedules, 4..);
}
