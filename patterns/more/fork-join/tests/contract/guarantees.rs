//! One test per guarantee of `CpuPool`.
//!
//! `tokio_test::task::spawn` lets a test poll a future by hand. Polling `run` once queues the job
//! or starts waiting for a permit, and dropping the future then cancels the caller.

use std::sync::Arc;
use std::thread;

use crossbeam_channel::{Sender, bounded};
use fork_join::{CpuPool, Limits};
use tokio_test::{assert_pending, task::spawn};

use crate::{TIMEOUT, without_hanging};

/// Starts a job and cancels its caller. The job runs until the returned sender is dropped.
fn occupy(pool: &CpuPool) -> Sender<()> {
    let (started, has_started) = bounded(1);
    let (release, released) = bounded(1);
    let mut caller = spawn(pool.run(move || {
        started.send(()).unwrap();
        let _ = released.recv_timeout(TIMEOUT);
    }));
    assert_pending!(caller.poll());
    has_started.recv_timeout(TIMEOUT).unwrap();
    release
}

#[tokio::test]
async fn other_tasks_run_while_a_job_does() {
    let pool = CpuPool::new(Limits { threads: 1, max_jobs: 1 }).unwrap();
    let (sender, receiver) = bounded(1);

    // This runtime has one thread, so the task can only run if `run` leaves that thread free.
    tokio::spawn(async move { sender.send(7) });
    let received = without_hanging(pool.run(move || receiver.recv_timeout(TIMEOUT))).await;
    assert_eq!(received, Ok(7));
}

#[tokio::test]
async fn a_job_forks_onto_the_threads_of_its_pool() {
    let pool = CpuPool::new(Limits { threads: 3, max_jobs: 1 }).unwrap();
    let names = pool.run(|| rayon::broadcast(|_| thread::current().name().unwrap().to_owned()));
    assert_eq!(without_hanging(names).await, ["cpu-0", "cpu-1", "cpu-2"]);
}

#[tokio::test]
async fn a_job_counts_against_the_limit_until_it_ends_even_if_its_caller_is_gone() {
    let pool = CpuPool::new(Limits { threads: 1, max_jobs: 1 }).unwrap();
    let release = occupy(&pool);

    // A job that had entered rayon's queue would stay there, and keep `input` alive.
    let input = Arc::new(());
    let shared = Arc::clone(&input);
    let mut caller = spawn(pool.run(move || drop(shared)));
    assert_pending!(caller.poll());
    drop(caller);
    assert_eq!(Arc::strong_count(&input), 1, "the job was accepted");

    drop(release);
    assert_eq!(without_hanging(pool.run(|| 7)).await, 7);
}

#[tokio::test]
async fn a_second_job_runs_next_to_the_first_if_the_limit_allows() {
    let pool = CpuPool::new(Limits { threads: 2, max_jobs: 2 }).unwrap();
    let release = occupy(&pool);

    without_hanging(pool.run(|| ())).await;
    assert!(release.send(()).is_ok(), "the first job is still running");
}

#[tokio::test]
async fn waiting_callers_are_admitted_in_order_of_arrival() {
    let pool = CpuPool::new(Limits { threads: 1, max_jobs: 1 }).unwrap();
    let release = occupy(&pool);
    let (sender, order) = bounded(2);
    let second_sender = sender.clone();
    let mut first = spawn(pool.run(move || sender.send(1).unwrap()));
    let mut second = spawn(pool.run(move || second_sender.send(2).unwrap()));
    assert_pending!(first.poll());
    assert_pending!(second.poll());

    // The second caller is polled first, and must still not overtake.
    drop(release);
    without_hanging(async { tokio::join!(biased; second, first) }).await;
    assert_eq!(order.iter().collect::<Vec<_>>(), [1, 2]);
}

#[test]
fn a_queued_job_does_not_start_if_its_caller_is_gone() {
    let pool = CpuPool::new(Limits { threads: 1, max_jobs: 2 }).unwrap();
    let release = occupy(&pool);
    let (started, has_started) = bounded(1);
    let mut caller = spawn(pool.run(move || started.send(())));
    assert_pending!(caller.poll());

    drop(caller);
    drop(release);

    // The channel closes without a message when the job is dropped without having run.
    let error = has_started.recv_timeout(TIMEOUT).unwrap_err();
    assert!(error.is_disconnected());
}

#[tokio::test]
async fn a_panic_in_a_forked_part_reaches_the_caller_and_the_pool_survives() {
    let pool = CpuPool::new(Limits { threads: 2, max_jobs: 1 }).unwrap();
    let shared = pool.clone();
    let job = || rayon::join(|| (), || panic!("in the second half"));
    let caller = tokio::spawn(async move { shared.run(job).await });

    let panic = without_hanging(caller).await.unwrap_err().into_panic();
    assert_eq!(panic.downcast_ref(), Some(&"in the second half"));
    assert_eq!(without_hanging(pool.run(|| 7)).await, 7);
}

/// The job of a cancelled caller is skipped, and dropping it panics on one of the pool's threads.
#[tokio::test]
async fn a_panic_without_a_caller_does_not_abort_the_process() {
    struct PanicsOnDrop;

    impl Drop for PanicsOnDrop {
        fn drop(&mut self) {
            panic!("while dropping a skipped job");
        }
    }

    let pool = CpuPool::new(Limits { threads: 1, max_jobs: 2 }).unwrap();
    let release = occupy(&pool);
    let input = PanicsOnDrop;
    let mut caller = spawn(pool.run(move || drop(input)));
    assert_pending!(caller.poll());

    drop(caller);
    drop(release);
    assert_eq!(without_hanging(pool.run(|| 7)).await, 7);
}

#[test]
fn dropping_the_pool_does_not_wait_for_a_running_job() {
    let pool = CpuPool::new(Limits { threads: 1, max_jobs: 1 }).unwrap();
    let release = occupy(&pool);

    drop(pool);
    assert!(release.send(()).is_ok(), "the job is still running");
}

#[test]
#[should_panic(expected = "at least one thread")]
fn a_pool_without_threads_is_rejected() {
    let _pool = CpuPool::new(Limits { threads: 0, max_jobs: 1 });
}

#[test]
#[should_panic(expected = "at least one job")]
fn a_pool_that_accepts_no_jobs_is_rejected() {
    let _pool = CpuPool::new(Limits { threads: 1, max_jobs: 0 });
}
