//! A stress test of the batcher: producers on real threads add and cancel at random, under random
//! limits. Every accepted item must reach the consumer once, in its producer's order.
//!
//! Rounds repeat for a tenth of a second. Set `STRESS_SECONDS=180` for a longer run.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.

use std::env;
use std::time::{Duration, Instant};

use tokio::task::yield_now;
use tokio::time::timeout;

use super::variant::{Batcher, Batches, Limits, batcher};

const PRODUCERS: usize = 3;
const ITEMS_PER_PRODUCER: usize = 30;
const TIMEOUT: Duration = Duration::from_mins(1);

#[derive(Clone, Copy, Debug, PartialEq)]
struct Item {
    producer: usize,
    number: usize,
    size: usize,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn random_operations_deliver_every_item_once_and_in_order() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);

    while Instant::now() < end {
        let start = Instant::now();
        timeout(TIMEOUT, run_round()).await.expect("the round hangs");
        // When the timeout fires it polls the round once more, which can get a stuck round going.
        assert!(start.elapsed() < TIMEOUT, "a wakeup was lost");
    }
}

async fn run_round() {
    let ages = [Duration::ZERO, Duration::from_millis(1), Duration::MAX];
    let limits = Limits {
        items: fastrand::usize(1..8),
        bytes: fastrand::usize(1..20),
        age: fastrand::choice(ages).unwrap(),
    };
    let (batcher, batches) = batcher(limits, |item: &Item| item.size);

    let mut producers = Vec::new();
    for producer in 0..PRODUCERS {
        producers.push(tokio::spawn(produce(batcher.clone(), producer, limits)));
    }
    drop(batcher);

    // In some rounds the consumer leaves early, and the producers must not wait for it.
    let leaves_early = fastrand::u8(0..4) == 0;
    let wanted = if leaves_early { fastrand::usize(0..20) } else { usize::MAX };
    let received = consume(batches, wanted, limits).await;

    for (producer, task) in producers.into_iter().enumerate() {
        let added = task.await.unwrap();
        let mut delivered = received.clone();
        delivered.retain(|item| item.producer == producer);

        if leaves_early {
            assert!(added.starts_with(&delivered));
        } else {
            assert_eq!(added, delivered);
        }
    }
}

/// Offers items in random ways, and returns those that the batcher accepted.
async fn produce(batcher: Batcher<Item>, producer: usize, limits: Limits) -> Vec<Item> {
    let mut added = Vec::new();
    for number in 0..ITEMS_PER_PRODUCER {
        let item = Item { producer, number, size: fastrand::usize(0..8) };
        let is_added = match fastrand::u8(0..3) {
            0 => batcher.try_add(item).is_ok(),
            1 => batcher.add(item).await.is_ok(),
            _ => cancel_if_slow(batcher.add(item)).await == Some(Ok(())),
        };

        if is_added {
            added.push(item);
        }
        // The channel variant can hold a full channel as well as an unfinished batch.
        assert!(batcher.queued() <= 2 * limits.items);
    }
    added
}

/// Receives at least `wanted` items, unless the input ends first, and checks each batch's limits.
async fn consume(mut batches: Batches<Item>, wanted: usize, limits: Limits) -> Vec<Item> {
    let mut received = Vec::new();
    while received.len() < wanted {
        let batch = match cancel_if_slow(batches.next()).await {
            Some(batch) => batch,
            None => batches.next().await,
        };
        let Some(batch) = batch else { break };

        let bytes: usize = batch.iter().map(|item| item.size).sum();
        assert!((1..=limits.items).contains(&batch.len()));
        assert!(bytes <= limits.bytes || batch.len() == 1, "only a single item may be oversized");
        received.extend(batch);
    }
    received
}

/// Drops `future` unless it completes within two polls.
async fn cancel_if_slow<T>(future: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        output = future => Some(output),
        () = yield_now() => None,
    }
}
