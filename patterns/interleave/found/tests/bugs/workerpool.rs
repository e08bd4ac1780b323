use std::sync::mpsc;
use std::thread;

use workerpool::Pool;
use workerpool::thunk::{Thunk, ThunkWorker};

/// The worker exits when it cannot send the result, and still counts as busy.
#[test]
fn a_worker_survives_a_dropped_result_receiver() {
    let pool = Pool::<ThunkWorker<u32>>::new(1);
    let (sender, receiver) = mpsc::channel();
    drop(receiver);
    pool.execute_to(sender, Thunk::of(|| 1));
    pool.join();
}

/// The other thread increments the generation late, which also releases the second `join`.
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

/// The worker counts as idle before its panic is counted.
#[test]
fn a_panic_is_counted_before_join_returns() {
    let pool = Pool::<ThunkWorker<()>>::new(1);
    pool.execute(Thunk::of(|| panic!("the job failed")));
    pool.join();
    assert_eq!(pool.panic_count(), 1);
}
