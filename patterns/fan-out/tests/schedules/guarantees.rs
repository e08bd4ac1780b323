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

use futures_util::StreamExt;
use interleave::{block_on, holds};
use tokio::sync::oneshot;
use tokio::task::yield_now;

use super::variant::{as_completed, fan_out};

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

        let values: Vec<_> = results.into_iter().map(Result::unwrap).collect();
        assert_eq!(values, [1, 2, 3]);
    });
}

#[test]
fn every_result_is_yielded_once() {
    holds(PREEMPTIONS, || {
        let results = as_completed([1, 2, 3], LIMIT, async |item| item);
        let mut values: Vec<_> = block_on(results.map(|(_, result)| result.unwrap()).collect());
        values.sort_unstable();
        assert_eq!(values, [1, 2, 3]);
    });
}

#[test]
fn no_wakeup_from_another_thread_is_lost() {
    holds(PREEMPTIONS, || {
        let (sender, first) = oneshot::channel();
        let (_never_sent, second) = oneshot::channel();
        thread::spawn(move || sender.send(()).unwrap());

        // The second item never finishes, so only the first can wake the consumer.
        let mut results = as_completed([first, second], 1, |receiver| receiver);
        assert!(block_on(results.next()).is_some());
    });
}

#[test]
fn dropping_the_stream_drops_all_work() {
    holds(PREEMPTIONS, || {
        let resource = Arc::new(());
        let mut results = as_completed(vec![Arc::clone(&resource); 3], LIMIT, async |resource| {
            yield_now().await;
            drop(resource);
        });
        block_on(results.next());
        drop(results);

        // If some work is never dropped, this loop never ends, and the checker reports that.
        while Arc::strong_count(&resource) > 1 {
            thread::yield_now();
        }
    });
}
