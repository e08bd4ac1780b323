//! `holds(2, scenario)` runs a scenario under every schedule with up to two preemptions.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::thread;

use futures_util::StreamExt;
use interleave::{block_on, holds};
use tokio::sync::oneshot;
use tokio::task::yield_now;

use super::variant::{as_completed, fan_out};

#[test]
fn every_item_has_a_result_and_the_limit_holds() {
    holds(2, || {
        let running = Arc::new(AtomicUsize::new(0));
        let results = block_on(fan_out([1, 2, 3], 2, move |item| {
            let running = Arc::clone(&running);
            async move {
                let others = running.fetch_add(1, SeqCst);
                assert!(others < 2);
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
    holds(2, || {
        let results = as_completed([1, 2, 3], 2, async |item| item);
        let mut values: Vec<_> = block_on(results.map(|(_, result)| result.unwrap()).collect());
        values.sort_unstable();
        assert_eq!(values, [1, 2, 3]);
    });
}

#[test]
fn no_wakeup_from_another_thread_is_lost() {
    holds(2, || {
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
    holds(2, || {
        let resource = Arc::new(());
        let mut results = as_completed(vec![Arc::clone(&resource); 3], 2, async |resource| {
            yield_now().await;
            drop(resource);
        });
        block_on(results.next());
        drop(results);

        // The checker reports a loop that never ends.
        while Arc::strong_count(&resource) > 1 {
            thread::yield_now();
        }
    });
}
