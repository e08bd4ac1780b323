//! Cancel safety. `holds` reruns a test once for every point at which a marked call can be dropped.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use cancel_anywhere::{cancel_anywhere, holds};
use futures_util::StreamExt;

use super::variant::{as_completed, fan_out};
use crate::sleep_seconds;

#[test]
fn a_cancelled_fan_out_stops_its_work_and_drops_its_items_and_results() {
    holds(async || {
        let finished = Arc::new(AtomicUsize::new(0));
        let work = async |finished: Arc<AtomicUsize>| {
            sleep_seconds(1).await;
            finished.fetch_add(1, SeqCst);
            finished
        };

        cancel_anywhere(fan_out(vec![Arc::clone(&finished); 3], 2, work)).await;
        let finished_before = finished.load(SeqCst);

        sleep_seconds(60).await;
        assert_eq!(finished.load(SeqCst), finished_before);
        assert_eq!(Arc::strong_count(&finished), 1);
    });
}

#[test]
fn a_cancelled_next_loses_no_result_of_the_stream() {
    holds(async || {
        let mut results = as_completed([3, 1, 4], 2, sleep_seconds);

        let mut received = Vec::new();
        loop {
            let Some(next) = cancel_anywhere(results.next()).await else { continue };
            let Some((_, result)) = next else { break };
            received.push(result.unwrap());
        }
        assert_eq!(received, [1, 3, 4]);
    });
}
