use std::thread;

use job_pool::ThreadPool;

/// The last job calls `notify_one`.
#[test]
fn the_last_job_wakes_every_thread_in_join() {
    let pool = ThreadPool::with_size(1).unwrap();
    pool.execute(|| ());
    thread::scope(|scope| {
        scope.spawn(|| pool.join());
        pool.join();
    });
}

/// The job is never counted as finished.
#[test]
fn join_returns_after_a_job_panicked() {
    let pool = ThreadPool::with_size(2).unwrap();
    pool.execute(|| panic!("the job failed"));
    pool.join();
}
