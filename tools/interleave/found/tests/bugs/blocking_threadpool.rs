//! Race conditions in the `join` of blocking-threadpool, inherited from threadpool.
//!
//! Each test expects the correct behavior, so `cargo interleave test` finds a schedule in which it
//! panics or deadlocks.

use std::sync::mpsc;
use std::thread;

use blocking_threadpool::ThreadPool;

/// `join` returns when the pool is idle or when a generation counter changes. A thread that leaves
/// an earlier `join` can increment that counter late, which releases the main thread's `join`
/// before the second job has run.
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

/// A worker whose job panics marks itself as idle before it counts the panic, so `join` can return
/// between the two steps.
#[test]
fn a_panic_is_counted_before_join_returns() {
    let pool = ThreadPool::new(1);
    pool.execute(|| panic!("the job failed"));
    pool.join();
    assert_eq!(pool.panic_count(), 1);
}
