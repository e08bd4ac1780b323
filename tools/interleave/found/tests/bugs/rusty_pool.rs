//! Race conditions in how `rusty_pool` counts its idle workers.
//!
//! Each test expects the correct behavior, so `cargo interleave test` finds a schedule in which it
//! panics or deadlocks.

use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use crossbeam_utils::Backoff;
use rusty_pool::{Builder, ThreadPool};

/// A worker takes a job from the queue before it counts as busy. A `join` between the two steps
/// sees an empty queue and an idle pool, and returns.
#[test]
fn join_waits_for_all_jobs() {
    let workers = 1;
    let keep_alive = Duration::MAX;
    let pool = ThreadPool::new_named("pool".into(), workers, workers, keep_alive);
    let (sender, results) = mpsc::channel();
    for job in 0..2 {
        let sender = sender.clone();
        pool.execute(move || sender.send(job).unwrap());
    }

    pool.join();
    assert_eq!(results.try_iter().count(), 2, "`join` returned before a job ran");
}

/// The only worker has timed out but still counts as idle, so `execute` starts no new one and the
/// second job never runs.
#[test]
fn a_job_runs_although_the_last_worker_is_exiting() {
    let keep_alive = Duration::from_secs(1);
    let pool = Builder::new().name("pool".into()).core_size(0).max_size(1);
    let pool = pool.keep_alive(keep_alive).build();

    pool.execute(|| ());
    thread::sleep(keep_alive);
    // The worker's channel spins once more before it reports the timeout. Wait just as long.
    let backoff = Backoff::new();
    while !backoff.is_completed() {
        backoff.snooze();
    }

    let (sender, result) = mpsc::channel();
    pool.execute(move || sender.send(()).unwrap());
    result.recv().unwrap();
}
