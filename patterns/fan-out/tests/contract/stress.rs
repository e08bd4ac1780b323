//! A stress test of the fan-out on real threads, with random limits and with work that waits or
//! panics at random.
//!
//! Rounds repeat for a tenth of a second. Set `STRESS_SECONDS=180` for a longer run.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.
//! Its `finish` awaits a future but fails if it hangs.

use std::env;
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use tokio::sync::Semaphore;
use tokio::task::yield_now;

use super::variant::fan_out;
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
    // In about half of the rounds, no item has this number.
    let bad_item = fastrand::usize(0..80);
    let work = |item| random_work(item, bad_item, Arc::clone(&permits));

    match AssertUnwindSafe(fan_out(0..count, limit, work)).catch_unwind().await {
        Ok(results) => assert!(results.into_iter().eq(0..count)),
        Err(panic) => assert_eq!(panic.downcast_ref(), Some(&bad_item), "an unplanned panic"),
    }

    // All work holds a clone of `permits`, so this hangs if cancelled work is never dropped.
    while Arc::strong_count(&permits) > 1 {
        yield_now().await;
    }
}

/// Returns `item`, or panics with it as the payload. It holds one of `permits` while it runs.
async fn random_work(item: usize, bad_item: usize, permits: Arc<Semaphore>) -> usize {
    let _permit = permits.try_acquire().expect("more items run than the limit allows");
    match fastrand::u8(0..8) {
        0..=2 => yield_now().await,
        // The wakeup comes from another thread.
        3..=5 => tokio::spawn(async {}).await.unwrap(),
        _ => {}
    }
    if item == bad_item {
        // Unlike `panic!`, this prints nothing.
        resume_unwind(Box::new(item));
    }
    item
}
