//! Tests the cancel safety of the keyed queue.
//!
//! `holds` reruns a test once for every point at which a future in `cancel_anywhere` can be
//! dropped. `cancel_anywhere` returns `None` if it has dropped its future.

use cancel_anywhere::{cancel_anywhere, holds};
use keyed_queue::{KeyedQueue, Limits};
use tokio::task::JoinSet;

#[test]
fn a_cancelled_next_loses_no_job() {
    holds(async || {
        let queue = KeyedQueue::new(Limits { total: 2, per_key: 2 });
        let mut workers = JoinSet::new();
        for _ in 0..2 {
            let queue = queue.clone();
            workers.spawn(async move {
                let mut done = Vec::new();
                loop {
                    match cancel_anywhere(queue.next()).await {
                        Some(Some(job)) => done.push(*job),
                        // The queue is closed and empty.
                        Some(None) => return done,
                        // The call was cancelled, so the worker tries again.
                        None => {}
                    }
                }
            });
        }

        for (key, job) in [("a", 1), ("a", 2), ("b", 3)] {
            queue.push(key, job).await.unwrap();
        }
        queue.close();

        let mut done = workers.join_all().await.concat();
        done.sort_unstable();
        assert_eq!(done, [1, 2, 3]);
    });
}

#[test]
fn a_cancelled_push_loses_no_capacity_and_does_not_block_its_key() {
    holds(async || {
        let queue = KeyedQueue::new(Limits { total: 1, per_key: 1 });
        queue.push("a", 1).await.unwrap();
        let worker = queue.clone();
        let worker = tokio::spawn(async move {
            let mut done = Vec::new();
            while let Some(job) = worker.next().await {
                done.push(*job);
            }
            done
        });

        let was_cancelled = cancel_anywhere(queue.push("a", 2)).await.is_none();
        queue.push("a", 3).await.unwrap();
        queue.close();

        // A cancelled push has not added its job.
        let expected = if was_cancelled { vec![1, 3] } else { vec![1, 2, 3] };
        assert_eq!(worker.await.unwrap(), expected);
    });
}
