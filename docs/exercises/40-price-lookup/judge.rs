//! Judges the exercise `price-lookup`: a lookup must return its own price, however many earlier
//! ones were cancelled and at whichever await.
//!
//! The runner compiles this file with the reader's `price_lookup.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use std::time::Duration;

use exercises::{Judge, Signal, block_on, calm, note, role, together, until_tasks_wait};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::price_lookup::Client;
use crate::require_send;

const PRICES: [(&str, u32); 2] = [("tea", 2), ("cake", 4)];
const COFFEE_PRICE: u32 = 3;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.spawned_threads = "task";
    judge.preemptions = 1;
    judge.check("A lookup of coffee times out. Then the server recovers.", || look_up(1, 0, 1));
    judge.check("Two lookups of coffee time out. Then the server recovers.", || look_up(2, 0, 1));
    judge.check(
        "Three lookups of coffee time out, the last while it waits to send on the full connection. \
         Then the server recovers.",
        || look_up(3, 0, 1),
    );
    judge.check(
        "Two lookups of coffee time out, the server answers the first, and a third one times out. \
         Then the server recovers.",
        || look_up(2, 1, 1),
    );
    judge.preemptions = 0;
    judge.check("300 lookups time out, and the connection has space for all of them.", || {
        calm(|| look_up(300, 0, 300));
    });
}

/// Lets lookups time out before and after the server's first reply, and checks the next ones.
fn look_up(timeouts_before: usize, timeouts_after: usize, capacity: usize) {
    let (requests, mut received) = mpsc::channel::<String>(capacity);
    let (reply, replies) = mpsc::channel(timeouts_before + timeouts_after + PRICES.len());
    let may_reply_once = Signal::default();
    let recovered = Signal::default();
    let server = || {
        let mut signal = &may_reply_once;
        while let Some(item) = block_on(received.recv()) {
            signal.wait("until it recovers");
            signal = &recovered;
            if item == "tea" {
                until_tasks_wait(); // This reply is slow too, but its caller has no timeout.
            }
            let listed = PRICES.into_iter().find(|(name, _)| *name == item);
            let price = listed.map_or(COFFEE_PRICE, |(_, price)| price);
            note!("answers that {item} costs {price}");
            _ = reply.try_send(price);
        }
    };
    let shop = async || {
        let mut client = Client::new(requests, replies);
        for (timeouts, signal) in [(timeouts_before, &may_reply_once), (timeouts_after, &recovered)]
        {
            for _ in 0..timeouts {
                _ = timeout(Duration::from_secs(1), client.price("coffee")).await;
                note!("the lookup of coffee times out");
            }
            signal.set();
        }
        for (item, expected) in PRICES {
            let price = require_send(client.price(item)).await;
            assert!(price == expected, "the price of {item} is {price} instead of {expected}");
        }
    };

    together([role("shop", || block_on(shop())), role("server", server)]);
}
