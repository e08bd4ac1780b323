//! Two ways in which the `join` of job-pool hangs.
//!
//! Each test expects the correct behavior, so `cargo interleave test` finds a schedule in which it
//! panics or deadlocks.

use std::thread;

use job_pool::ThreadPool;

/// The last job calls `notify_one`, so only one of the two threads in `join` is woken.
#[test]
fn the_last_job_wakes_every_thread_in_join() {
    let pool = ThreadPool::with_size(1).unwrap();
    pool.execute(|| ());

    thread::scope(|scope| {
        scope.spawn(|| pool.join());
        pool.join();
    });
}

/// A job that panics is never counted as finished, so `join` waits for it forever.
#[test]
fn join_returns_after_a_job_panicked() {
    let pool = ThreadPool::with_size(2).unwrap();
    pool.execute(|| panic!("the job failed"));
    pool.join();
}
