use std::sync::mpsc;
use std::thread;

use threadpool::ThreadPool;

/// The other thread increments the generation late, which also releases the second `join`.
#[test]
fn join_waits_for_the_job_submitted_before_it() {
    let pool = ThreadPool::new(1);
    let (sender, results) = mpsc::channel();
    let first_sender = sender.clone();
    pool.execute(move || first_sender.send(1).unwrap());
    let other_handle = pool.clone();
    let other_joiner = thread::spawn(move || other_handle.join());
    assert_eq!(results.recv(), Ok(1));

    pool.execute(move || sender.send(2).unwrap());
    pool.join();
    assert_eq!(results.try_recv(), Ok(2), "`join` returned before the job ran");
    other_joiner.join().unwrap();
}

/// The worker counts as idle before its panic is counted.
#[test]
fn a_panic_is_counted_before_join_returns() {
    let pool = ThreadPool::new(1);
    pool.execute(|| panic!("the job failed"));
    pool.join();
    assert_eq!(pool.panic_count(), 1);
}
