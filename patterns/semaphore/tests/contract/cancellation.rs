//! Tests that cancelling a call to `acquire` or `acquire_many` leaves the semaphore intact.
//!
//! `holds` reruns a test once for every point at which a future wrapped in `cancel_anywhere` can be
//! dropped. The wrapper returns `None` in a run that cancels its future. The clock is paused, so a
//! sleep ends as soon as all tasks are waiting.
//!
//! `main.rs` compiles this file once per variant and provides that variant as `super::variant`.

#![expect(clippy::disallowed_methods, reason = "the tests sleep on a paused clock")]

use std::time::Duration;

use cancel_anywhere::{cancel_anywhere, holds};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::variant::Semaphore;

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_cancelled_call_loses_no_permit() {
    holds(async || {
        let semaphore = Semaphore::new(2);
        // Together the callers want more permits than there are, so some of them have to wait.
        let mut callers = JoinSet::new();
        for count in [1, 2, 1] {
            let semaphore = semaphore.clone();
            callers.spawn(async move {
                let _permit = match count {
                    1 => cancel_anywhere(semaphore.acquire()).await,
                    _ => cancel_anywhere(semaphore.acquire_many(count)).await,
                };
                sleep(SECOND).await;
            });
        }

        callers.join_all().await;
        assert_eq!(semaphore.available_permits(), 2);
    });
}

#[test]
fn a_cancelled_waiter_does_not_block_the_next_one() {
    holds(async || {
        let semaphore = Semaphore::new(2);
        let held = semaphore.try_acquire();
        let shared = semaphore.clone();
        let wants_two = tokio::spawn(async move { cancel_anywhere(shared.acquire_many(2)).await });
        let wants_one = tokio::spawn(async move { semaphore.acquire().await });

        // One permit is free, but `wants_one` is queued behind `wants_two`. It must get that permit
        // if `wants_two` was cancelled, and keep waiting otherwise.
        sleep(SECOND).await;
        let was_cancelled = wants_two.is_finished();
        assert_eq!(wants_one.is_finished(), was_cancelled);

        drop(held);
        drop(wants_two.await.unwrap());
        drop(wants_one.await.unwrap());
    });
}
