//! Cancel safety of the batcher's `add` and `next`.
//!
//! `holds` reruns a test once for every point at which a future wrapped in `cancel_anywhere` can be
//! dropped. The wrapper returns `None` if it dropped the future, and otherwise `Some(output)`.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.

use std::time::Duration;

use cancel_anywhere::{cancel_anywhere, holds};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::variant::{Limits, batcher};

const SECOND: Duration = Duration::from_secs(1);

/// Three producers compete for one slot. Each returns its item, or `None` if it was cancelled.
#[test]
fn a_cancelled_add_adds_nothing_and_blocks_no_other_producer() {
    holds(async || {
        let (batcher, mut batches) = batcher(Limits { items: 1, bytes: 10, age: SECOND }, |_| 1);
        let mut producers = JoinSet::new();
        for item in 1..=3 {
            let batcher = batcher.clone();
            producers.spawn(async move {
                let result = cancel_anywhere(batcher.add(item)).await?;
                result.unwrap();
                Some(item)
            });
        }

        // Each sleep lets the producers run until they finish or have to wait.
        let mut received = Vec::new();
        sleep(SECOND).await;
        while batcher.queued() > 0 {
            received.extend(batches.next().await.unwrap());
            sleep(SECOND).await;
        }

        let outcomes = producers.join_all().await;
        let added: Vec<_> = outcomes.into_iter().flatten().collect();
        assert_eq!(received, added);
    });
}

#[test]
fn a_cancelled_next_loses_no_item_and_delays_no_batch() {
    holds(async || {
        let limits = Limits { items: 3, bytes: 10, age: SECOND * 3 };
        let (batcher, mut batches) = batcher(limits, |&size| size);
        let start = Instant::now();
        tokio::spawn(async move {
            for size in [4, 5, 6, 1] {
                batcher.add(size).await.unwrap();
                sleep(SECOND).await;
            }
            sleep(SECOND * 5).await;
            batcher.add(2).await.unwrap();
        });

        let mut received = Vec::new();
        let mut arrival_seconds = Vec::new();
        loop {
            let Some(next) = cancel_anywhere(batches.next()).await else { continue };
            let Some(batch) = next else { break };
            received.push(batch);
            arrival_seconds.push(start.elapsed().as_secs());
        }

        // The batches end because of their size, their age, and the end of the input.
        assert_eq!(received, [vec![4, 5], vec![6, 1], vec![2]]);
        assert_eq!(arrival_seconds, [2, 5, 9]);
    });
}
