//! Checks the broadcast hub's guarantees with the `interleave` model checker.
//!
//! `holds(PREEMPTIONS, scenario)` runs a scenario under every schedule with up to that many
//! preemptions, and fails on a panic or a deadlock. It returns the number of schedules, which the
//! tests check to be sure that they explored something.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`. It
//! also replaces `std` and `tokio` with the checker's versions.

use std::sync::Arc;
use std::thread;

use interleave::{assert_explored, block_on, calm, holds, steps, until_others_wait};

use super::variant::{Hub, Received, Subscriber};

const PREEMPTIONS: usize = 2;

#[test]
fn a_waiting_subscriber_is_always_woken() {
    let schedules = holds(PREEMPTIONS, || {
        let hub = Hub::new(1);
        let mut subscriber = block_on(hub.subscribe());
        let reader = thread::spawn(move || block_on(subscriber.recv()));

        block_on(hub.publish(1));
        assert_eq!(reader.join().unwrap(), Some(Received { missed: 0, message: 1 }));
    });
    assert_explored(schedules, 4..);
}

#[test]
fn all_subscribers_see_two_publishers_in_the_same_order() {
    let schedules = holds(1, || {
        let hub = Hub::new(2);
        let mut first = block_on(hub.subscribe());
        let mut second = block_on(hub.subscribe());
        let shared = hub.clone();
        let publisher = thread::spawn(move || block_on(shared.publish(1)));
        block_on(hub.publish(2));
        publisher.join().unwrap();

        until_others_wait();
        assert_eq!(block_on(first.recv()), block_on(second.recv()), "the orders differ");
    });
    assert_explored(schedules, 2..);
}

#[test]
fn every_message_is_received_or_counted_as_missed() {
    let schedules = holds(PREEMPTIONS, || {
        let hub = Hub::new(1);
        let subscriber = block_on(hub.subscribe());
        let reader = thread::spawn(move || receive_all(subscriber));
        for number in 1..=3 {
            block_on(hub.publish(number));
        }
        drop(hub);

        let mut previous = 0;
        for (missed, number) in reader.join().unwrap() {
            assert_eq!(number, previous + missed + 1, "the number of missed messages is wrong");
            previous = number;
        }
        assert_eq!(previous, 3, "the latest message was missed");
    });
    assert_explored(schedules, 11..);
}

#[test]
fn a_subscriber_that_races_with_close_still_ends() {
    let schedules = holds(PREEMPTIONS, || {
        let hub = Hub::new(2);
        let shared = hub.clone();
        let publisher = thread::spawn(move || {
            block_on(shared.publish(1));
            block_on(shared.close());
        });

        let received = receive_all(block_on(hub.subscribe()));
        // It gets the message only if it subscribed before the message was published.
        assert!(matches!(received[..], [] | [(0, 1)]), "{received:?}");
        publisher.join().unwrap();
    });
    assert_explored(schedules, 11..);
}

/// In the channel variant, the subscription can be the second command in the queue after `Close`.
#[test]
fn a_subscriber_that_races_with_close_and_a_late_message_still_ends() {
    let schedules = holds(1, || {
        let hub = Hub::new(1);
        let shared = hub.clone();
        thread::spawn(move || {
            block_on(shared.close());
            block_on(shared.publish(1));
        });

        assert_eq!(receive_all(block_on(hub.subscribe())), [], "a closed hub accepts a message");
    });
    assert_explored(schedules, 4..);
}

#[test]
fn a_message_that_is_published_just_before_the_hub_closes_is_received() {
    // This race needs one more preemption than the others.
    let schedules = holds(3, || {
        let hub = Hub::new(1);
        let subscriber = block_on(hub.subscribe());
        thread::spawn(move || block_on(hub.publish(1)));

        assert_eq!(receive_all(subscriber), [(0, 1)]);
    });
    assert_explored(schedules, 4..);
}

#[test]
fn dropping_the_last_two_clones_at_once_closes_the_hub() {
    let schedules = holds(PREEMPTIONS, || {
        let hub = Hub::new(1);
        let subscriber = block_on(hub.subscribe());
        let clone = hub.clone();
        thread::spawn(move || drop(clone));
        drop(hub);

        assert_eq!(receive_all(subscriber), []);
    });
    assert_explored(schedules, 2..);
}

#[test]
fn the_last_subscriber_to_leave_takes_no_message_from_a_new_one() {
    let schedules = holds(1, || {
        let hub = Hub::new(1);
        let leaving = block_on(hub.subscribe());
        let newcomer = thread::spawn(move || {
            let subscriber = block_on(hub.subscribe());
            block_on(hub.publish(1));
            subscriber
        });

        drop(leaving);
        assert_eq!(receive_all(newcomer.join().unwrap()), [(0, 1)]);
    });
    assert_explored(schedules, 2..);
}

#[test]
fn a_message_that_races_with_the_last_subscriber_leaving_is_not_kept() {
    let schedules = holds(1, || {
        let hub = Hub::new(1);
        let message = Arc::new(());
        let publish = || block_on(hub.publish(Arc::clone(&message)));
        let subscriber = block_on(hub.subscribe());
        publish();

        let leaver = thread::spawn(move || drop(subscriber));
        publish();
        leaver.join().unwrap();

        // The channel variant frees a message that it was just delivering at the next `publish`.
        publish();
        until_others_wait();
        assert_eq!(Arc::strong_count(&message), 1);
    });
    assert_explored(schedules, 2..);
}

#[test]
fn a_subscriber_that_leaves_during_deliveries_leaves_at_most_one_message_behind() {
    holds(PREEMPTIONS, || {
        let hub = Hub::new(2);
        let message = leave_during_deliveries(&hub, 2);
        assert!(Arc::strong_count(&message) <= 2);
    });
}

/// The message that is left behind shows whether the channel variant still has the subscription.
#[test]
fn dropped_subscribers_do_not_accumulate_while_nothing_is_published() {
    holds(PREEMPTIONS, || {
        let hub = Hub::new(2);
        let visit = |visitors| {
            for _ in 0..visitors {
                block_on(hub.subscribe());
                until_others_wait();
            }
        };
        // Earlier visitors must not postpone the next cleanup.
        calm(|| visit(30));
        let message = leave_during_deliveries(&hub, 1);
        calm(|| visit(3));
        assert_eq!(Arc::strong_count(&message), 1);
    });
}

#[test]
fn subscribing_takes_a_few_steps_however_many_subscribers_there_are() {
    for count in [10, 100, 1_000] {
        let scenario = move || {
            let hub = Hub::<u32>::new(1);
            let _subscribers: Vec<_> = (0..count).map(|_| block_on(hub.subscribe())).collect();
            until_others_wait();
            assert!(steps() <= 8 * count, "{} steps for {count} subscribers", steps());
        };
        holds(0, move || calm(scenario));
    }
}

/// Drops a subscriber right after `count` clones of a message were published, and returns it.
fn leave_during_deliveries(hub: &Hub<Arc<()>>, count: usize) -> Arc<()> {
    let message = Arc::new(());
    let subscriber = block_on(hub.subscribe());
    for _ in 0..count {
        block_on(hub.publish(Arc::clone(&message)));
    }
    drop(subscriber);
    until_others_wait();
    message
}

/// Receives until the hub is closed, and returns `(missed, message)` for each message.
fn receive_all(mut subscriber: Subscriber<u64>) -> Vec<(u64, u64)> {
    let mut received = Vec::new();
    while let Some(Received { missed, message }) = block_on(subscriber.recv()) {
        received.push((missed, message));
    }
    received
}
