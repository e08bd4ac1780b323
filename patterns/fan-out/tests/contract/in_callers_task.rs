//! Additional guarantees of the fan-out variants that run the work in the caller's task.
//!
//! `fan_out(items, limit, work)` returns all results in item order, and `as_completed` yields
//! `(index, result)` as each item finishes. A result is an `Err` if the work panicked.
//!
//! `main.rs` compiles this file for `joined` and for `fast`, as `super::variant`. It also provides
//! `sleep_seconds`, which sleeps and returns its argument, and `finish`, which awaits a future but
//! fails if it hangs.

use std::cell::Cell;
use std::future::{pending, poll_fn};
use std::iter;

use futures_util::{FutureExt, StreamExt};
use tokio::sync::oneshot;

use super::variant::{as_completed, fan_out};
use crate::{finish, sleep_seconds};

#[tokio::test(start_paused = true)]
async fn an_infinite_iterator_is_consumed_only_as_far_as_needed() {
    const LIMIT: usize = 4;
    const WANTED: usize = 100;

    let taken = Cell::new(0);
    let items = iter::repeat_with(|| taken.update(|count| count + 1));

    let results = as_completed(items, LIMIT, async |()| {}).take(WANTED);
    let received = finish(results.count()).await;

    assert_eq!(received, WANTED);
    assert!(taken.get() <= WANTED + LIMIT);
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

#[tokio::test(start_paused = true)]
async fn items_that_never_wait_do_not_starve_one_that_was_woken() {
    // Item 0 waits for a message, and endlessly many others finish at once.
    let (sender, receiver) = oneshot::channel();
    let items = iter::once(Some(receiver)).chain(iter::repeat_with(|| None));
    let mut results = as_completed(items, 2, async |item: Option<oneshot::Receiver<()>>| {
        if let Some(receiver) = item {
            receiver.await.unwrap();
        }
    });
    finish(results.next()).await;

    sender.send(()).unwrap();
    let indices: Vec<_> = finish(results.map(|(index, _)| index).take(10).collect()).await;
    assert!(indices.contains(&0), "{indices:?}");
}

/// If each pass over the futures started only a few of them, the total time would be quadratic.
#[tokio::test]
async fn a_large_limit_is_reached_in_one_poll() {
    let started = Cell::new(0);
    let work = |_| {
        started.update(|count| count + 1);
        pending::<()>()
    };

    let first_poll = fan_out(0..1_000, usize::MAX, work).now_or_never();

    assert!(first_poll.is_none());
    assert_eq!(started.get(), 1_000);
}
