//! Additional guarantees of the variants that run the work in the caller's task.

use std::cell::Cell;
use std::future::poll_fn;
use std::iter;

use futures_util::StreamExt;

use super::variant::{as_completed, fan_out};
use crate::{finish, sleep_seconds};

#[tokio::test(start_paused = true)]
async fn an_infinite_iterator_is_consumed_only_as_far_as_needed() {
    let taken = Cell::new(0);
    let items = iter::repeat_with(|| taken.update(|count| count + 1));

    let results = as_completed(items, 4, async |()| {}).take(100);
    assert_eq!(finish(results.count()).await, 100);
    assert!(taken.get() <= 104);
}

#[tokio::test(start_paused = true)]
async fn only_futures_that_were_woken_are_polled() {
    let polls = &Cell::new(0);
    let count_polls = |seconds| {
        let mut future = Box::pin(sleep_seconds(seconds));
        poll_fn(move |context| {
            polls.update(|count| count + 1);
            future.as_mut().poll(context)
        })
    };

    finish(fan_out(1..=20, 20, count_polls)).await;
    assert_eq!(polls.get(), 2 * 20, "one poll starts each future and one finishes it");
}
