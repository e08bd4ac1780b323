//! Tests that awaiting a job's `JoinHandle` can be cancelled without affecting the job.
//!
//! `holds` reruns the test once for every point at which the future wrapped in `cancel_anywhere`
//! can be dropped. It uses the real clock, because the jobs run on real threads.
//!
//! `main.rs` compiles this file once per variant and provides that variant as `super::variant`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::mpsc::sync_channel;

use cancel_anywhere::{Checker, cancel_anywhere};

use super::variant::{Limits, Pool};

#[test]
fn a_job_still_runs_and_its_result_is_dropped_if_its_handle_is_cancelled() {
    Checker::new().real_clock().holds(async || {
        let pool = Pool::new(Limits { workers: 1, capacity: 3 }).unwrap();
        let (unblock, unblocked) = sync_channel(1);
        let _blocker = pool.submit(move || unblocked.recv());

        // The job returns its clone of `has_run`, so the reference count shows whether the result
        // has been dropped.
        let has_run = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&has_run);
        let handle = pool.submit(move || {
            flag.store(true, SeqCst);
            flag
        });

        // The job stays queued until this task first waits.
        tokio::spawn(async move { unblock.send(()) });
        cancel_anywhere(handle).await;

        // The only worker runs jobs in order, so this waits until the job above has finished.
        pool.submit(|| {}).await.unwrap();
        assert!(has_run.load(SeqCst));
        assert_eq!(Arc::strong_count(&has_run), 1);
    });
}
