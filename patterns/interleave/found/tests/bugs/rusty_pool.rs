use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use crossbeam_utils::Backoff;
use rusty_pool::{Builder, ThreadPool};

/// The worker has taken a job from the queue but does not count as busy yet.
#[test]
fn join_waits_for_all_jobs() {
    let pool = ThreadPool::new_named("pool".into(), 1, 1, Duration::MAX);
    let (sender, results) = mpsc::channel();
    for job in 0..2 {
        let sender = sender.clone();
        pool.execute(move || sender.send(job).unwrap());
    }
    pool.join();
    assert_eq!(results.try_iter().count(), 2, "`join` returned before a job ran");
}

/// The worker has timed out but still counts as idle, so `execute` starts no new one.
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
