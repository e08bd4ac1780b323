//! Two ways in which a thread pool of uvth loses its workers, so that a job never runs.
//!
//! Each test expects the correct behavior, so `cargo interleave test` finds a schedule in which it
//! panics or deadlocks.

use std::sync::mpsc;
use std::thread;

use uvth::{ThreadPool, ThreadPoolBuilder};

/// Submits a job and waits for it. Hangs if the pool has no worker.
fn run_a_job(pool: &ThreadPool) {
    let (sender, result) = mpsc::channel();
    pool.execute(move || sender.send(()).unwrap());
    result.recv().unwrap();
}

/// Dropping any clone terminates the workers that all clones share.
#[test]
fn the_pool_works_after_a_clone_is_dropped() {
    let pool = ThreadPoolBuilder::new().num_threads(1).build();
    drop(pool.clone());
    run_a_job(&pool);
}

/// Both calls send an exit message to the only worker, and the next worker gets the second one.
#[test]
fn the_pool_restarts_after_two_concurrent_terminates() {
    let mut pool = ThreadPoolBuilder::new().num_threads(1).build();

    thread::scope(|scope| {
        scope.spawn(|| pool.terminate());
        pool.terminate();
    });

    pool.set_num_threads(1);
    run_a_job(&pool);
}
