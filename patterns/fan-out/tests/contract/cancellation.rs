//! Cancel safety of `fan_out`.
//!
//! `holds` reruns a test once for every point at which a future wrapped in `cancel_anywhere` can be
//! dropped. The wrapper returns `None` if it dropped the future, and otherwise `Some(output)`.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.
//! Its `sleep_seconds` sleeps on a paused clock and returns its argument.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use cancel_anywhere::{cancel_anywhere, holds};

use super::variant::fan_out;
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

        // Every item and every result is a clone of the counter, so a leak shows in its count.
        let items = vec![Arc::clone(&finished); 3];
        cancel_anywhere(fan_out(items, 2, work)).await;
        let finished_before = finished.load(SeqCst);

        sleep_seconds(60).await;
        assert_eq!(finished.load(SeqCst), finished_before, "the work continued");
        assert_eq!(Arc::strong_count(&finished), 1, "an item or a result was not dropped");
    });
}
