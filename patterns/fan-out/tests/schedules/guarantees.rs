//! Checks the fan-out's guarantees with the `interleave` model checker.
//!
//! `holds(PREEMPTIONS, scenario)` runs a scenario under every schedule with up to that many
//! preemptions, and fails on a panic or a deadlock.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`. It
//! also replaces `std` and `tokio` with the checker's versions.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::thread;

use futures_util::FutureExt;
use interleave::{block_on, holds};
use tokio::sync::oneshot;
use tokio::task::yield_now;

use super::variant::fan_out;

const PREEMPTIONS: usize = 2;
/// How many items may run at once.
const LIMIT: usize = 2;

#[test]
fn every_item_has_a_result_and_the_limit_holds() {
    holds(PREEMPTIONS, || {
        let running = Arc::new(AtomicUsize::new(0));
        let results = block_on(fan_out([1, 2, 3], LIMIT, move |item| {
            let running = Arc::clone(&running);
            async move {
                let others = running.fetch_add(1, SeqCst);
                assert!(others < LIMIT, "too many items run at once");
                yield_now().await;
                running.fetch_sub(1, SeqCst);
                item
            }
        }));
        assert_eq!(results, [1, 2, 3], "each item must have one result, in item order");
    });
}

#[test]
fn no_worker_stays_idle_while_an_item_could_start() {
    holds(PREEMPTIONS, || {
        // The third item waits for the fourth, so this deadlocks unless both workers take one.
        let (sender, receiver) = oneshot::channel();
        let jobs = [
            async {}.boxed(),
            async {}.boxed(),
            async { receiver.await.unwrap() }.boxed(),
            async { sender.send(()).unwrap() }.boxed(),
        ];
        block_on(fan_out(jobs, LIMIT, |job| job));
    });
}

#[test]
fn dropping_the_future_drops_all_work() {
    holds(PREEMPTIONS, || {
        let resource = Arc::new(());
        let results = fan_out(vec![Arc::clone(&resource); 3], LIMIT, async |resource| {
            yield_now().await;
            drop(resource);
        });
        block_on(async { results.now_or_never() });

        // If some work is never dropped, this loop never ends, and the checker reports that.
        while Arc::strong_count(&resource) > 1 {
            thread::yield_now();
        }
    });
}
