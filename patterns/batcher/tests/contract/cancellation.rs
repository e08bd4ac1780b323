//! Cancel safety. `holds` reruns a test once for every point at which a marked call can be dropped.

use std::time::Duration;

use cancel_anywhere::{cancel_anywhere, holds};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::variant::{Limits, batcher};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_cancelled_add_adds_nothing_and_blocks_no_other_producer() {
    holds(async || {
        let (batcher, mut batches) = batcher(Limits { items: 1, bytes: 10, age: SECOND }, |_| 1);
        let mut producers = JoinSet::new();
        for item in 1..=3 {
            let batcher = batcher.clone();
            producers.spawn(async move {
                cancel_anywhere(batcher.add(item)).await?.unwrap();
                Some(item)
            });
        }

        let mut received = Vec::new();
        sleep(SECOND).await;
        while batcher.queued() > 0 {
            received.extend(batches.next().await.unwrap());
            sleep(SECOND).await;
        }

        let added: Vec<_> = producers.join_all().await.into_iter().flatten().collect();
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
        loop {
            let Some(next) = cancel_anywhere(batches.next()).await else { continue };
            let Some(batch) = next else { break };
            received.push((start.elapsed().as_secs(), batch));
        }

        // The batches end because of their size, their age, and the end of the input.
        assert_eq!(received, [(2, vec![4, 5]), (5, vec![6, 1]), (9, vec![2])]);
    });
}
