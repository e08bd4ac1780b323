//! Tests of races between the scheduler's tasks and the caller that adds jobs or stops it.
//!
//! `holds(2, scenario)` runs a scenario under every schedule with up to two preemptions, and fails
//! if one panics or deadlocks. It returns the number of schedules, which each test checks to be
//! sure that it explored something. No time passes, so each job runs only once.

use std::future::{pending, ready};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use interleave::{assert_explored, block_on, holds};
use tokio::sync::oneshot;
use tokio::task::yield_now;

use crate::scheduler::Scheduler;

const HOUR: Duration = Duration::from_hours(1);

#[test]
fn stop_waits_for_the_run_in_progress() {
    async fn run(is_running: Arc<AtomicBool>) {
        is_running.store(true, SeqCst);
        yield_now().await;
        is_running.store(false, SeqCst);
    }

    let schedules = holds(2, || {
        let is_running = Arc::new(AtomicBool::new(false));
        let shared = Arc::clone(&is_running);
        let mut jobs = Scheduler::new();
        jobs.every(HOUR, move || run(Arc::clone(&shared)));
        // In some schedules the run starts here, and in others `stop` comes first.
        block_on(yield_now());

        block_on(jobs.stop());
        assert!(!is_running.load(SeqCst), "a run outlived `stop`");
        assert_eq!(Arc::strong_count(&is_running), 1, "the job outlived `stop`");
    });
    assert_explored(schedules, 10..50_000);
}

#[test]
fn a_job_that_is_added_while_another_starts_is_not_missed() {
    let schedules = holds(2, || {
        let mut jobs = Scheduler::new();
        // This run never ends, so it cannot cause a later wakeup that would hide a lost one.
        jobs.every(HOUR, pending);

        let (sender, has_run) = oneshot::channel();
        let mut sender = Some(sender);
        jobs.every(HOUR, move || {
            sender.take().unwrap().send(()).unwrap();
            ready(())
        });
        block_on(has_run).unwrap();
    });
    assert_explored(schedules, 10..50_000);
}
