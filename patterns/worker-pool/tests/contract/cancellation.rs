//! Cancel safety. `holds` reruns a test once for every point at which a marked call can be dropped.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::mpsc::sync_channel;

use cancel_anywhere::{Checker, cancel_anywhere};

use super::variant::Pool;

#[test]
fn a_job_still_runs_and_its_result_is_dropped_if_its_handle_is_cancelled() {
    Checker::new().real_clock().holds(async || {
        let pool = Pool::new(1, 3).unwrap();
        let (unblock, unblocked) = sync_channel(1);
        let _blocker = pool.submit(move || unblocked.recv());
        let has_run = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&has_run);
        let handle = pool.submit(move || {
            flag.store(true, SeqCst);
            flag
        });

        // The job stays queued until this task first waits.
        tokio::spawn(async move { unblock.send(()) });
        cancel_anywhere(handle).await;

        // The only worker runs the jobs in order.
        pool.submit(|| {}).await.unwrap();
        assert!(has_run.load(SeqCst));
        assert_eq!(Arc::strong_count(&has_run), 1);
    });
}
