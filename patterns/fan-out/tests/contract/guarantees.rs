//! One test for each guarantee that all variants of the fan-out share.
//!
//! `fan_out(items, limit, work)` returns all results in item order. The clock is paused and jumps
//! ahead whenever all tasks are waiting, so times are exact.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`. It
//! also provides `sleep_seconds`, which sleeps and returns its argument, and `finish`, which awaits
//! a future but fails if it hangs.

use std::cell::Cell;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use futures_util::FutureExt;
use tokio::task::yield_now;
use tokio::time::{Instant, timeout};
use tracing::{Instrument, Span, info_span};

use super::variant::fan_out;
use crate::{finish, sleep_seconds};

#[tokio::test(start_paused = true)]
async fn results_are_in_item_order() {
    // Spawning also checks that the future is `Send`.
    let task = tokio::spawn(fan_out([3, 1, 2], 3, sleep_seconds));
    assert_eq!(finish(task).await.unwrap(), [3, 1, 2]);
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

#[tokio::test(start_paused = true)]
async fn no_result_is_lost_when_many_items_finish_at_once() {
    // As a task, the caller runs only after all the workers that the timer has woken.
    let task = tokio::spawn(fan_out(vec![1; 10_000], usize::MAX, sleep_seconds));
    assert_eq!(finish(task).await.unwrap().len(), 10_000);
}

#[tokio::test(start_paused = true)]
async fn the_size_hint_of_the_items_does_not_lower_the_limit() {
    // The lower bound of its `size_hint` is 1, but it has four items.
    let items = [1].into_iter().chain([1, 1, 0, 1].into_iter().filter(|seconds| *seconds > 0));
    let start = Instant::now();

    assert_eq!(finish(fan_out(items, 4, sleep_seconds)).await, [1; 4]);
    assert_eq!(start.elapsed().as_secs(), 1);
}

#[tokio::test(start_paused = true)]
async fn waiting_items_start_in_order_when_several_slots_become_free_at_once() {
    let start = Instant::now();
    let work = |seconds| async move {
        let started = start.elapsed().as_secs();
        sleep_seconds(seconds).await;
        started
    };

    // The first four items finish together.
    let started = finish(fan_out([1, 1, 1, 1, 5, 4, 3, 2, 9, 9], 4, work)).await;
    assert_eq!(started, [0, 0, 0, 0, 1, 1, 1, 1, 3, 4]);
}

#[tokio::test(start_paused = true)]
async fn an_item_that_times_out_keeps_its_position_while_later_ones_overtake_it() {
    let work = async |seconds| timeout(Duration::from_secs(7), sleep_seconds(seconds)).await.ok();
    let results = finish(fan_out([99, 1, 2, 99, 3, 4], 2, work)).await;
    assert_eq!(results, [None, Some(1), Some(2), None, Some(3), Some(4)]);
}

#[tokio::test]
#[should_panic(expected = "the limit must be at least 1")]
async fn a_limit_of_zero_panics() {
    fan_out([1], 0, sleep_seconds).await;
}

#[tokio::test(start_paused = true)]
async fn no_items_give_no_results() {
    assert!(finish(fan_out([], 8, sleep_seconds)).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn an_item_is_read_only_when_it_can_start() {
    let read = Cell::new(0);
    let items = (0..1_000).inspect(|_| read.update(|count| count + 1));

    // Four items start at once, and four more after two seconds.
    let results = fan_out(items, 4, |_| sleep_seconds(2));
    timeout(Duration::from_secs(3), results).await.unwrap_err();
    assert_eq!(read.get(), 8);
}

/// A timeout starts when it is created, so `work` must not be called ahead of time.
#[tokio::test(start_paused = true)]
async fn waiting_for_a_turn_does_not_count_towards_the_timeout_of_an_item() {
    let work = |seconds| timeout(Duration::from_secs(3), sleep_seconds(seconds));
    let results = finish(fan_out([2; 10], 2, work)).await;
    assert!(results.iter().all(Result::is_ok), "{results:?}");
}

#[tokio::test(start_paused = true)]
async fn a_panic_is_resumed_in_the_caller_without_waiting_for_other_items() {
    let work = async |seconds| {
        sleep_seconds(seconds).await;
        assert!(seconds != 2, "a bad item");
    };

    // The caller is waiting for a free slot with the first limit, and for the end with the second.
    for limit in [2, usize::MAX] {
        let start = Instant::now();
        let results = AssertUnwindSafe(fan_out([9, 2, 9], limit, work)).catch_unwind();
        let panic = finish(results).await.unwrap_err();

        assert_eq!(panic.downcast_ref(), Some(&"a bad item"));
        assert_eq!(start.elapsed().as_secs(), 2);
    }
}

#[tokio::test(start_paused = true)]
async fn a_panic_cancels_the_running_items_and_starts_no_waiting_one() {
    let started = Cell::new(0);
    let finished = Arc::new(AtomicUsize::new(0));
    let results = fan_out([9, 2, 9, 1, 1], 3, |seconds| {
        started.update(|count| count + 1);
        let finished = Arc::clone(&finished);
        async move {
            assert!(sleep_seconds(seconds).await != 2, "a bad item");
            finished.fetch_add(1, SeqCst);
        }
    });
    finish(AssertUnwindSafe(results).catch_unwind()).await.unwrap_err();

    sleep_seconds(60).await;
    assert_eq!(started.get(), 3);
    assert_eq!(finished.load(SeqCst), 0);
}

#[tokio::test(start_paused = true)]
async fn in_current_span_passes_on_the_span_of_the_caller() {
    let _subscriber = tracing::subscriber::set_default(tracing_subscriber::registry());
    let request = info_span!("request");

    let work = |_| async { Span::current() }.in_current_span();
    let spans = finish(fan_out(0..2, 1, work).instrument(request.clone())).await;
    assert_eq!(spans, [request.clone(), request]);
}

#[tokio::test(start_paused = true)]
async fn items_may_be_borrowed_inside_a_spawned_task() {
    let task = tokio::spawn(async {
        let names = ["a".to_owned(), "bc".to_owned()];
        let lengths = names.iter().map(|name| name.len() as u64);
        fan_out(lengths, 2, sleep_seconds).await
    });
    assert_eq!(finish(task).await.unwrap(), [1, 2]);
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

#[tokio::test]
async fn a_panic_is_noticed_although_the_limit_is_never_reached() {
    let read = Cell::new(0);
    let items = (0..100_000).inspect(|_| read.set(read.get() + 1));
    let run = fan_out(items, 1_000, async |item| assert_ne!(item, 0));

    assert!(AssertUnwindSafe(run).catch_unwind().await.is_err());
    assert!(read.get() < 10_000, "{} items were read first", read.get());
}
