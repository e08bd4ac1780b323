//! Bugs in workerpool. The two race conditions in `join` are inherited from threadpool.
//!
//! Each test expects the correct behavior, so `cargo interleave test` finds a schedule in which it
//! panics or deadlocks.

use std::sync::mpsc;
use std::thread;

use workerpool::Pool;
use workerpool::thunk::{Thunk, ThunkWorker};

/// The worker exits when it cannot send the result. It still counts as busy, so `join` hangs.
#[test]
fn a_worker_survives_a_dropped_result_receiver() {
    let pool = Pool::<ThunkWorker<u32>>::new(1);
    let (sender, receiver) = mpsc::channel();
    drop(receiver);
    pool.execute_to(sender, Thunk::of(|| 1));
    pool.join();
}

/// `join` returns when the pool is idle or when a generation counter changes. A thread that leaves
/// an earlier `join` can increment that counter late, which releases the main thread's `join`
/// before the second job has run.
#[test]
fn join_waits_for_the_job_submitted_before_it() {
    let pool = Pool::<ThunkWorker<u32>>::new(1);
    let (sender, results) = mpsc::channel();
    pool.execute_to(sender.clone(), Thunk::of(|| 1));
    let other_handle = pool.clone();
    let other_joiner = thread::spawn(move || other_handle.join());
    assert_eq!(results.recv(), Ok(1));

    pool.execute_to(sender, Thunk::of(|| 2));
    pool.join();
    assert_eq!(results.try_recv(), Ok(2), "`join` returned before the job ran");
    other_joiner.join().unwrap();
}

/// A worker whose job panics marks itself as idle before it counts the panic, so `join` can return
/// between the two steps.
#[test]
fn a_panic_is_counted_before_join_returns() {
    let pool = Pool::<ThunkWorker<()>>::new(1);
    pool.execute(Thunk::of(|| panic!("the job failed")));
    pool.join();
    assert_eq!(pool.panic_count(), 1);
}
