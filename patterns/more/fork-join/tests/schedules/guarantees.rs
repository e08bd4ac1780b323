//! Checks `CpuPool` for race conditions. The pools have two threads and a limit of one job, so only
//! the limit keeps two jobs from overlapping.
//!
//! `holds(n, scenario)` runs a scenario under every schedule with up to `n` preemptions, and fails
//! on a panic or a deadlock. It returns the number of schedules, which the tests check to be sure
//! that it explored something.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::task::{Context, Waker};
use std::thread;

use interleave::{assert_explored, block_on, holds};

use crate::cpu_pool::{CpuPool, Limits};

/// Returns a job that fails if another one with the same flag is running.
fn exclusive_job(is_running: &Arc<AtomicBool>, result: u32) -> impl FnOnce() -> u32 + use<> {
    let is_running = Arc::clone(is_running);
    move || {
        let overlaps = is_running.swap(true, SeqCst);
        assert!(!overlaps, "two jobs run at once");
        is_running.store(false, SeqCst);
        result
    }
}

#[test]
fn two_callers_stay_within_the_limit_and_get_their_own_results() {
    let schedules = holds(2, || {
        let pool = CpuPool::new(Limits { threads: 2, max_jobs: 1 }).unwrap();
        let is_running = Arc::default();
        let shared = pool.clone();
        let job = exclusive_job(&is_running, 1);
        let other = thread::spawn(move || assert_eq!(block_on(shared.run(job)), 1));

        let result = block_on(pool.run(exclusive_job(&is_running, 2)));
        assert_eq!(result, 2);
        other.join().unwrap();
    });
    assert_explored(schedules, 51..);
}

#[test]
fn a_cancelled_caller_neither_raises_nor_lowers_the_limit() {
    let schedules = holds(2, || {
        let pool = CpuPool::new(Limits { threads: 2, max_jobs: 1 }).unwrap();
        let is_running = Arc::default();
        let shared = pool.clone();
        let job = exclusive_job(&is_running, 1);
        let cancelled = thread::spawn(move || {
            // The call is polled once and then dropped.
            let call = pin!(shared.run(job));
            let _ = call.poll(&mut Context::from_waker(Waker::noop()));
        });

        let result = block_on(pool.run(exclusive_job(&is_running, 2)));
        assert_eq!(result, 2);
        cancelled.join().unwrap();
    });
    assert_explored(schedules, 51..);
}
