//! Judges the exercise `slow-subscriber`: a subscriber that keeps up must get every price, while
//! one that stalls or leaves must neither block the feed nor use unbounded memory.
//!
//! The runner compiles this file with the reader's `slow_subscriber.rs`. Each scenario runs under
//! many thread schedules, and fails if one of them panics or deadlocks.

use std::sync::mpsc;

use exercises::{Judge, calm, note, role, together, until_others_wait};

use super::slow_subscriber::Feed;

/// More prices than a feed may keep for a subscriber that does not read.
const MANY_PRICES: u32 = 200;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check(
        "Three prices are published. The first subscriber never reads. The second reads each \
         price before the next is published.",
        || publish(3),
    );

    judge.preemptions = 0;
    judge.check(
        "200 prices are published. The first subscriber never reads, and the second keeps up.",
        // `calm` explores only one schedule, which keeps this long scenario fast.
        || calm(|| publish(MANY_PRICES)),
    );

    judge.check("Of four subscribers, the first two leave. Then two prices are published.", || {
        calm(|| {
            let mut feed = Feed::default();
            let [_, _, third, fourth] = [(); 4].map(|()| feed.subscribe());
            for price in [1, 2] {
                feed.publish(price);
                until_others_wait();
                for subscriber in [&third, &fourth] {
                    assert!(
                        subscriber.try_recv() == Ok(price),
                        "a subscriber does not get the price"
                    );
                }
            }
        });
    });
}

/// Publishes the prices from 1 to `prices` to two subscribers. One never reads, and the other
/// confirms each price before the next is published.
fn publish(prices: u32) {
    let mut feed = Feed::default();
    let stalled = feed.subscribe();
    let active = &mut feed.subscribe();
    let (confirm, confirmations) = mpsc::channel();
    let publisher = &mut feed;

    together([
        role("publisher", move || {
            for price in 1..=prices {
                publisher.publish(price);
                confirmations.recv().unwrap();
            }
        }),
        role("subscriber-2", move || {
            for price in 1..=prices {
                assert!(active.recv() == Ok(price), "the second subscriber misses price {price}");
                note!("receives price {price}");
                confirm.send(()).unwrap();
            }
        }),
    ]);

    // A backlog outside the channel shows only once the subscriber reads and the feed goes on.
    let mut queued = 0;
    for _ in 0..prices {
        queued += stalled.try_iter().filter(|price| *price > 0).count();
        feed.publish(0);
        until_others_wait();
    }
    assert!(
        queued < MANY_PRICES as usize,
        "all {queued} prices are kept in memory for the first subscriber"
    );
}
