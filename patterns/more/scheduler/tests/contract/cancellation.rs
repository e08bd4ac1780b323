//! Tests what happens when `Scheduler::stop` is cancelled.
//!
//! `cancel_anywhere` marks a call, and returns `None` if it was cancelled. `holds` reruns a test on
//! a paused clock, once for every point at which a marked call can be dropped.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use cancel_anywhere::{cancel_anywhere, holds};
use scheduler::Scheduler;
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_cancelled_stop_aborts_the_runs_in_progress() {
    holds(async || {
        let finished = Arc::new(AtomicUsize::new(0));
        let mut scheduler = Scheduler::new();
        for duration in [SECOND * 2, SECOND * 3] {
            let finished = Arc::clone(&finished);
            scheduler.every(SECOND, move || {
                let finished = Arc::clone(&finished);
                async move {
                    sleep(duration).await;
                    finished.fetch_add(1, SeqCst);
                }
            });
        }
        sleep(SECOND).await;

        let stopped = cancel_anywhere(scheduler.stop()).await;
        let finished_before = finished.load(SeqCst);
        assert!(stopped.is_none() || finished_before == 2, "`stop` did not wait for both runs");

        // A run that was not aborted would finish during this minute.
        sleep(SECOND * 60).await;
        assert_eq!(finished.load(SeqCst), finished_before);
        assert_eq!(Arc::strong_count(&finished), 1, "a job was not dropped");
    });
}
