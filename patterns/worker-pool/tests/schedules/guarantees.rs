//! Tests that the pool loses no job and no wakeup, however its threads are interleaved.
//!
//! `holds(n, scenario)` runs a scenario under every thread schedule with up to `n` preemptions, and
//! fails if any of them panics or deadlocks. It returns the number of schedules, which each test
//! checks to be sure that it explored something.
//!
//! `main.rs` compiles this file once per variant and provides that variant as `super::variant`.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::mpsc::sync_channel;
use std::thread;

use interleave::{assert_explored, block_on, calm, holds, until_others_wait};

use super::variant::{Limits, Pool};

fn counting_job(runs: &Arc<AtomicUsize>) -> impl FnOnce() -> usize + Send + use<> {
    let runs = Arc::clone(runs);
    move || runs.fetch_add(1, SeqCst)
}

#[test]
fn callers_that_compete_for_a_full_queue_lose_no_job() {
    let schedules = holds(1, || {
        let pool = Pool::new(Limits { workers: 1, capacity: 1 }).unwrap();
        let runs = Arc::new(AtomicUsize::new(0));
        pool.submit(counting_job(&runs));

        let shared = pool.clone();
        let job = counting_job(&runs);
        let other = thread::spawn(move || drop(shared.submit(job)));
        pool.submit(counting_job(&runs));

        other.join().unwrap();
        drop(pool);
        assert_eq!(runs.load(SeqCst), 3);
    });
    assert_explored(schedules, 51..);
}

#[test]
fn submit_blocks_while_the_queue_is_full() {
    let schedules = holds(1, || {
        let pool = Pool::new(Limits { workers: 1, capacity: 1 }).unwrap();
        // One job occupies the worker, and a second one fills the queue.
        let (release, released) = sync_channel::<()>(1);
        pool.submit(move || released.recv());
        pool.submit(|| ());

        let shared = pool.clone();
        let caller = thread::spawn(move || drop(shared.submit(|| ())));
        until_others_wait();
        assert!(!caller.is_finished());

        drop(release);
        caller.join().unwrap();
    });
    assert_explored(schedules, 11..);
}

/// The worker may take both jobs before a caller has refilled the queue. Only the first of them
/// comes out of a full queue, but each must wake a caller.
#[test]
fn every_free_place_wakes_one_of_several_blocked_callers() {
    let schedules = holds(1, || {
        let pool = Pool::new(Limits { workers: 1, capacity: 2 }).unwrap();
        let (release, released) = sync_channel::<()>(1);
        let callers = calm(|| {
            pool.submit(move || released.recv());
            pool.execute(|| ());
            pool.execute(|| ());
            let callers = [pool.clone(), pool.clone()]
                .map(|shared| thread::spawn(move || shared.execute(|| ())));
            until_others_wait();
            callers
        });
        assert!(callers.iter().all(|caller| !caller.is_finished()));

        drop(release);
        for caller in callers {
            caller.join().unwrap();
        }
    });
    assert_explored(schedules, 11..);
}

#[test]
fn an_idle_worker_starts_a_job_while_the_other_is_blocked() {
    let schedules = holds(1, || {
        let pool = Pool::new(Limits { workers: 2, capacity: 2 }).unwrap();
        let (sender, receiver) = sync_channel(1);

        // The first job blocks until the second has run, which takes the other worker.
        let waiting = pool.submit(move || receiver.recv().unwrap());
        pool.submit(move || sender.send(7).unwrap());
        assert_eq!(waiting.join().unwrap(), 7);
    });
    assert_explored(schedules, 51..);
}

#[test]
fn try_submit_succeeds_while_the_queue_has_free_space() {
    let schedules = holds(2, || {
        let pool = Pool::new(Limits { workers: 1, capacity: 2 }).unwrap();

        // The worker uses the queue at the same time, which is no reason to reject a job.
        assert!(pool.try_submit(|| ()).is_ok());
        assert!(pool.try_submit(|| ()).is_ok());
    });
    assert_explored(schedules, 11..);
}

#[test]
fn two_callers_cannot_both_take_the_last_place_in_the_queue() {
    let schedules = holds(1, || {
        let pool = Pool::new(Limits { workers: 1, capacity: 1 }).unwrap();
        let (release, released) = sync_channel::<()>(1);
        pool.submit(move || released.recv());
        until_others_wait();

        let shared = pool.clone();
        let caller = thread::spawn(move || drop(shared.submit(|| ())));
        let _ = pool.try_submit(|| ());
        until_others_wait();
        assert_eq!(pool.queued(), 1);

        drop(release);
        caller.join().unwrap();
    });
    assert_explored(schedules, 11..);
}

#[test]
fn a_woken_caller_waits_again_if_another_has_taken_the_free_place() {
    let schedules = holds(1, || {
        let pool = Pool::new(Limits { workers: 1, capacity: 1 }).unwrap();
        let (release_first, first_released) = sync_channel::<()>(1);
        let (release_second, second_released) = sync_channel::<()>(1);
        let caller = calm(|| {
            pool.submit(move || first_released.recv());
            pool.submit(move || second_released.recv());
            let shared = pool.clone();
            let caller = thread::spawn(move || drop(shared.submit(|| ())));
            until_others_wait();
            caller
        });

        // The worker moves on to the second job, which frees the place in the queue.
        drop(release_first);
        let _ = pool.try_submit(|| ());
        until_others_wait();
        assert_eq!(pool.queued(), 1);

        drop(release_second);
        caller.join().unwrap();
    });
    assert_explored(schedules, 11..);
}

#[test]
fn a_worker_that_loses_the_race_for_a_job_stays_alive() {
    let schedules = holds(1, || {
        let pool = Pool::new(Limits { workers: 2, capacity: 2 }).unwrap();
        pool.submit(|| ());
        until_others_wait();

        // The first job blocks until the second has run, which takes both workers.
        let (sender, receiver) = sync_channel(1);
        let waiting = pool.submit(move || receiver.recv().unwrap());
        pool.submit(move || sender.send(7).unwrap());
        assert_eq!(waiting.join().unwrap(), 7);
    });
    assert_explored(schedules, 11..);
}

/// A worker that stays blocked after the scenario has ended counts as a deadlock.
#[test]
fn idle_workers_exit_when_a_job_drops_the_pool() {
    holds(0, || {
        let pool = Pool::new(Limits { workers: 2, capacity: 1 }).unwrap();
        let (release, released) = sync_channel::<()>(1);
        let last_owner = pool.clone();
        pool.submit(move || {
            let _ = released.recv();
            drop(last_owner);
        });
        until_others_wait();

        drop(pool);
        drop(release);
    });
}

#[test]
fn join_is_woken_by_the_result() {
    let schedules = holds(2, || {
        let pool = Pool::new(Limits { workers: 1, capacity: 1 }).unwrap();
        assert_eq!(pool.submit(|| 7).join().unwrap(), 7);
    });
    assert_explored(schedules, 11..);
}

#[test]
fn an_awaiting_task_is_woken_by_the_result() {
    let schedules = holds(2, || {
        let pool = Pool::new(Limits { workers: 1, capacity: 1 }).unwrap();
        let handle = pool.submit(|| 7);
        assert_eq!(block_on(handle).unwrap(), 7);
    });
    assert_explored(schedules, 11..);
}

#[test]
fn a_follow_up_job_runs_even_if_its_parent_drops_the_pool() {
    let schedules = holds(2, || {
        let pool = Pool::new(Limits { workers: 1, capacity: 1 }).unwrap();
        let (sender, receiver) = sync_channel(1);

        // Depending on the schedule, either this job or the main thread drops the last clone.
        let shared = pool.clone();
        pool.submit(move || {
            shared.try_submit(move || sender.send(7).unwrap()).unwrap();
        });

        drop(pool);
        assert_eq!(receiver.recv(), Ok(7));
    });
    assert_explored(schedules, 11..);
}

#[test]
fn a_job_of_another_pool_that_drops_the_pool_waits_for_its_jobs() {
    waits_for_the_jobs(|pool| {
        let other = Pool::new(Limits { workers: 1, capacity: 1 }).unwrap();
        other.submit(move || drop(pool)).join().unwrap();
    });
}

#[test]
fn a_panic_that_drops_the_pool_waits_for_its_jobs() {
    waits_for_the_jobs(|pool| {
        let _ = catch_unwind(AssertUnwindSafe(|| {
            let _pool = pool;
            resume_unwind(Box::new(()));
        }));
    });
}

fn waits_for_the_jobs(drop_pool: fn(Pool)) {
    let schedules = holds(1, move || {
        let pool = Pool::new(Limits { workers: 1, capacity: 1 }).unwrap();
        let runs = Arc::new(AtomicUsize::new(0));
        pool.submit(counting_job(&runs));

        drop_pool(pool);
        assert_eq!(runs.load(SeqCst), 1);
    });
    assert_explored(schedules, 2..);
}
