//! A stress test of the fan-out on real threads, with random limits and with work that waits or
//! panics at random.
//!
//! Rounds repeat for a tenth of a second. Set `STRESS_SECONDS=180` for a longer run.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.
//! Its `finish` awaits a future but fails if it hangs.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{env, panic, thread};

use futures_util::StreamExt;
use tokio::sync::Semaphore;
use tokio::task::yield_now;

use super::variant::{as_completed, fan_out};
use crate::finish;

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn random_operations_keep_the_limit_and_give_each_item_one_result() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);

    while Instant::now() < end {
        finish(run_round()).await;
    }
}

async fn run_round() {
    let count = fastrand::usize(0..40);
    let limit = fastrand::usize(1..8);
    let permits = Arc::new(Semaphore::new(limit));
    let shared_permits = Arc::clone(&permits);
    let work = move |item| random_work(item, Arc::clone(&shared_permits));

    if fastrand::bool() {
        let results = fan_out(0..count, limit, work).await;
        assert_eq!(results.len(), count);
        for (index, result) in results.into_iter().enumerate() {
            assert_belongs_to(index, result);
        }
    } else {
        // About half of these rounds drop the stream early.
        let wanted = fastrand::usize(0..=2 * count);
        let mut results = as_completed(0..count, limit, work).take(wanted);
        let mut seen = HashSet::new();
        while let Some((index, result)) = results.next().await {
            assert_belongs_to(index, result);
            let is_new = seen.insert(index);
            assert!(is_new, "item {index} has two results");
        }
        assert_eq!(seen.len(), wanted.min(count));
    }

    // All work holds a clone of `permits`, so this hangs if cancelled work is never dropped.
    while Arc::strong_count(&permits) > 1 {
        yield_now().await;
    }
}

/// Returns `item`, or panics with it as the payload. It holds one of `permits` while it runs.
async fn random_work(item: usize, permits: Arc<Semaphore>) -> usize {
    let _permit = permits.try_acquire().expect("more items run than the limit allows");
    match fastrand::u8(0..8) {
        // Unlike `panic!`, this prints nothing.
        0 => panic::resume_unwind(Box::new(item)),
        1 | 2 => yield_now().await,
        // The wakeup comes from another thread.
        3..=5 => tokio::spawn(async {}).await.unwrap(),
        _ => {}
    }
    item
}

/// Checks that a result, or a panic payload, belongs to the item with this index.
fn assert_belongs_to(index: usize, result: thread::Result<usize>) {
    let item = result.unwrap_or_else(|payload| *payload.downcast().expect("an unplanned panic"));
    assert_eq!(item, index);
}
