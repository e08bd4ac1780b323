//! One test for each guarantee that all variants of the fan-out share.
//!
//! `fan_out(items, limit, work)` returns all results in item order, and `as_completed` yields
//! `(index, result)` as each item finishes. A result is an `Err` if the work panicked. The clock is
//! paused and jumps ahead whenever all tasks are waiting, so times are exact.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`. It
//! also provides `sleep_seconds`, which sleeps and returns its argument, and `finish`, which awaits
//! a future but fails if it hangs.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt};
use tokio::task::yield_now;
use tokio::time::{Instant, timeout};

use super::variant::{as_completed, fan_out};
use crate::{finish, sleep_seconds};

#[tokio::test(start_paused = true)]
async fn results_are_in_item_order() {
    // Spawning also checks that the future is `Send`.
    let task = tokio::spawn(fan_out([3, 1, 2], 3, sleep_seconds));
    let results = finish(task).await.unwrap();

    let values: Vec<_> = results.into_iter().map(Result::unwrap).collect();
    assert_eq!(values, [3, 1, 2]);
}

#[tokio::test(start_paused = true)]
async fn as_completed_yields_each_result_as_soon_as_it_is_ready() {
    let start = Instant::now();
    let mut results = as_completed([3, 1, 2, 9], 3, sleep_seconds);

    for expected_index in [1, 2, 0] {
        let (index, result) = finish(results.next()).await.unwrap();
        assert_eq!(index, expected_index);
        assert_eq!(start.elapsed().as_secs(), result.unwrap());
    }
}

#[tokio::test(start_paused = true)]
async fn as_many_items_run_at_once_as_the_limit_allows() {
    // Ten items take one second each, so the total time shows how many ran at once.
    for (limit, expected_seconds) in [(1, 10), (3, 4), (usize::MAX, 1)] {
        let start = Instant::now();
        let results = finish(fan_out([1; 10], limit, sleep_seconds)).await;

        assert_eq!(results.len(), 10);
        assert_eq!(start.elapsed().as_secs(), expected_seconds, "limit {limit}");
    }
}

#[tokio::test]
#[should_panic(expected = "the limit must be at least 1")]
async fn a_limit_of_zero_panics() {
    fan_out([1], 0, sleep_seconds).await;
}

#[tokio::test(start_paused = true)]
async fn no_items_give_no_results() {
    assert!(finish(fan_out([], 8, sleep_seconds)).await.is_empty());
    assert!(finish(as_completed([], 8, sleep_seconds).next()).await.is_none());
}

#[tokio::test(start_paused = true)]
async fn a_finished_stream_may_be_polled_again() {
    let mut results = as_completed([1], 1, sleep_seconds);
    assert!(finish(results.next()).await.is_some());
    assert!(finish(results.next()).await.is_none());
    assert!(finish(results.next()).await.is_none());
}

#[tokio::test(start_paused = true)]
async fn a_panic_becomes_the_result_of_its_item() {
    let work = |item| {
        assert!(item != 1, "in the call");
        async move { assert!(item != 2, "in the future") }
    };
    let results = finish(fan_out(0..4, 2, work)).await;

    let message = |index: usize| results[index].as_ref().unwrap_err().downcast_ref::<&str>();
    assert!(results[0].is_ok());
    assert_eq!(message(1), Some(&"in the call"));
    assert_eq!(message(2), Some(&"in the future"));
    assert!(results[3].is_ok());
}

#[tokio::test(start_paused = true)]
async fn stopping_at_the_first_error_cancels_the_remaining_items() {
    let started = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&started);
    let results = as_completed(0..100, 1, move |item| {
        counter.fetch_add(1, SeqCst);
        async move {
            sleep_seconds(1).await;
            if item == 3 { Err("not found") } else { Ok(item) }
        }
    });

    let collected = results.map(|(_, result)| result.unwrap()).try_collect::<Vec<_>>();
    assert_eq!(finish(collected).await, Err("not found"));

    sleep_seconds(100).await;
    // Items 0 to 3 ran, and item 4 may have started before the stream was dropped.
    assert!(started.load(SeqCst) <= 5);
}

#[tokio::test(start_paused = true)]
async fn dropping_the_stream_drops_the_running_work() {
    let resource = Arc::new(());
    let items = vec![Arc::clone(&resource); 4];
    let hold_forever = async |resource: Arc<()>| {
        pending::<()>().await;
        drop(resource);
    };

    let mut results = as_completed(items, 2, hold_forever);
    timeout(Duration::from_secs(1), results.next()).await.unwrap_err();

    drop(results);
    // Aborted tasks drop their work the next time that the runtime gets to them.
    sleep_seconds(1).await;

    assert_eq!(Arc::strong_count(&resource), 1);
}

#[tokio::test]
async fn work_that_never_waits_lets_other_tasks_run() {
    const ITEMS: usize = 10_000;

    let started = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&started);
    let task = tokio::spawn(fan_out(0..ITEMS, 2, move |_| {
        counter.fetch_add(1, SeqCst);
        async {}
    }));

    let first_item_started = async {
        while started.load(SeqCst) == 0 {
            yield_now().await;
        }
    };
    finish(first_item_started).await;

    assert!(started.load(SeqCst) < ITEMS, "all items ran before this task got a turn");
    finish(task).await.unwrap();
}
