//! Tests of the pool's guarantees: concurrency, capacity, order, panics and shutdown.
//!
//! `with_timeout` turns a deadlock into a failure. Jobs panic with `resume_unwind`, which prints no
//! message.
//!
//! `main.rs` compiles this file once per variant and provides that variant as `super::variant`.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Barrier, Mutex};
use std::thread;

use tokio_test::{assert_pending, assert_ready, task::spawn};

use super::variant::{Limits, Pool, QueueFull};
use crate::with_timeout;

/// Keeps one worker busy until the returned sender is dropped.
fn occupy_worker(pool: &Pool) -> SyncSender<()> {
    let (release, released) = sync_channel(0);
    let (start, started) = sync_channel(0);
    pool.submit(move || {
        start.send(()).unwrap();
        released.recv()
    });
    started.recv().unwrap();
    release
}

#[test]
fn all_workers_run_jobs_at_the_same_time() {
    with_timeout(|| {
        let pool = Pool::new(Limits { workers: 3, capacity: 1 }).unwrap();
        // The barrier opens only if all three jobs run at once. Otherwise dropping the pool hangs.
        let barrier = Arc::new(Barrier::new(3));
        for _ in 0..3 {
            let barrier = Arc::clone(&barrier);
            pool.submit(move || barrier.wait());
        }
    });
}

#[test]
fn try_submit_drops_the_job_when_the_queue_is_full() {
    /// Deadlocks if the pool drops it while holding its lock.
    struct UsesPoolOnDrop(Arc<Pool>);

    impl Drop for UsesPoolOnDrop {
        fn drop(&mut self) {
            self.0.queued();
        }
    }

    with_timeout(|| {
        let pool = Arc::new(Pool::new(Limits { workers: 1, capacity: 1 }).unwrap());
        let occupied = occupy_worker(&pool);
        let queued = pool.try_submit(|| "queued").unwrap();

        let captured = UsesPoolOnDrop(Arc::clone(&pool));
        let rejected = pool.try_submit(move || captured);
        assert_eq!(rejected.unwrap_err(), QueueFull);
        assert_eq!(Arc::strong_count(&pool), 1);

        drop(occupied);
        assert_eq!(queued.join().unwrap(), "queued");
    });
}

#[test]
fn jobs_that_submit_jobs_cannot_exceed_the_capacity() {
    with_timeout(|| {
        let pool = Pool::new(Limits { workers: 1, capacity: 2 }).unwrap();
        let shared = pool.clone();
        let parent = pool.submit(move || {
            // The only worker is running this job, so every accepted job is still waiting.
            let mut accepted = 0;
            for _ in 0..5 {
                // `submit` panics in a job of the same pool. It must not queue the job first.
                let blocking = catch_unwind(AssertUnwindSafe(|| shared.submit(|| ())));
                accepted += usize::from(blocking.is_ok());

                let non_blocking = shared.try_submit(|| ());
                accepted += usize::from(non_blocking.is_ok());
            }
            accepted
        });
        assert_eq!(parent.join().unwrap(), 2);
    });
}

#[test]
fn one_worker_runs_jobs_in_order_even_if_they_submit_jobs() {
    with_timeout(|| {
        let pool = Pool::new(Limits { workers: 1, capacity: 2 }).unwrap();
        let order = Arc::new(Mutex::new(Vec::new()));
        let record = |name| {
            let order = Arc::clone(&order);
            move || order.lock().unwrap().push(name)
        };

        let (resume, resumed) = sync_channel(0);
        let shared = pool.clone();
        let nested = record("nested");
        let parent = pool.submit(move || {
            resumed.recv().unwrap();
            // The pool rejects this call with a panic. If it ran the nested job on the spot instead,
            // that job would overtake the two that are queued.
            shared.submit(nested).join()
        });
        pool.submit(record("first"));
        let second = pool.submit(record("second"));

        resume.send(()).unwrap();
        parent.join().unwrap_err();
        second.join().unwrap();
        assert_eq!(*order.lock().unwrap(), ["first", "second"]);
    });
}

#[test]
fn a_panic_is_returned_by_the_handle_and_the_worker_continues() {
    with_timeout(|| {
        let pool = Pool::new(Limits { workers: 1, capacity: 2 }).unwrap();
        let failing = pool.submit(|| resume_unwind(Box::new("corrupt file")));
        let next = pool.submit(|| 7);

        let payload = failing.join().unwrap_err();
        assert_eq!(payload.downcast_ref(), Some(&"corrupt file"));
        assert_eq!(next.join().unwrap(), 7);
    });
}

#[test]
fn jobs_keep_their_order_after_a_panic_or_a_dropped_handle() {
    with_timeout(|| {
        let pool = Pool::new(Limits { workers: 1, capacity: 7 }).unwrap();
        let (started, order) = sync_channel(5);
        let record = |number| {
            let started = started.clone();
            move || started.send(number).unwrap()
        };

        let occupied = occupy_worker(&pool);
        pool.execute(|| resume_unwind(Box::new(())));
        let _kept = pool.submit(record(1));
        let _failing = pool.submit(|| resume_unwind(Box::new(())));
        let unwanted = pool.submit(record(2));
        pool.execute(record(3));
        let _also_kept = pool.try_submit(record(4)).unwrap();
        pool.execute(record(5));
        drop(unwanted);

        drop(occupied);
        drop(pool);
        assert_eq!(order.try_iter().collect::<Vec<_>>(), [1, 2, 3, 4, 5]);
    });
}

#[test]
fn an_unwanted_panic_payload_is_dropped() {
    with_timeout(|| {
        let pool = Pool::new(Limits { workers: 1, capacity: 1 }).unwrap();
        let payload = Arc::new(());
        for _ in 0..10 {
            let payload = Arc::clone(&payload);
            pool.submit(move || resume_unwind(Box::new(payload)));
        }

        drop(pool);
        assert_eq!(Arc::strong_count(&payload), 1);
    });
}

#[test]
fn a_result_that_panics_when_dropped_neither_kills_the_worker_nor_leaks() {
    struct PanicsOnDrop(Arc<()>);

    impl Drop for PanicsOnDrop {
        fn drop(&mut self) {
            resume_unwind(Box::new(Arc::clone(&self.0)));
        }
    }

    with_timeout(|| {
        let pool = Pool::new(Limits { workers: 1, capacity: 1 }).unwrap();
        let payload = Arc::new(());
        let result = PanicsOnDrop(Arc::clone(&payload));

        // The handle is gone before the job runs, so it is the worker that drops the result.
        let occupied = occupy_worker(&pool);
        pool.submit(move || result);
        drop(occupied);

        assert_eq!(pool.submit(|| 7).join().unwrap(), 7);
        assert_eq!(Arc::strong_count(&payload), 1);
    });
}

#[test]
fn dropping_the_pool_waits_for_all_queued_jobs() {
    with_timeout(|| {
        let pool = Pool::new(Limits { workers: 1, capacity: 100 }).unwrap();
        let occupied = occupy_worker(&pool);
        let runs = Arc::new(AtomicUsize::new(0));
        for _ in 0..100 {
            let runs = Arc::clone(&runs);
            pool.submit(move || runs.fetch_add(1, SeqCst));
        }

        // Another thread releases the worker, so that `drop` can begin while jobs are queued.
        thread::spawn(move || drop(occupied));
        drop(pool);
        assert_eq!(runs.load(SeqCst), 100);
    });
}

#[test]
fn a_job_may_drop_its_own_pool() {
    with_timeout(|| {
        let pool = Pool::new(Limits { workers: 1, capacity: 2 }).unwrap();
        let occupied = occupy_worker(&pool);
        let last_owner = pool.clone();
        let dropping = pool.submit(move || drop(last_owner));
        let next = pool.submit(|| 7);

        drop(pool);
        drop(occupied);
        dropping.join().unwrap();
        assert_eq!(next.join().unwrap(), 7);
    });
}

#[test]
fn a_job_that_waits_for_its_own_pool_panics() {
    with_timeout(|| {
        let pool = Pool::new(Limits { workers: 1, capacity: 8 }).unwrap();

        let shared = pool.clone();
        let submits = pool.submit(move || shared.submit(|| ()));
        assert!(submits.join().is_err());

        let shared = pool.clone();
        let executes = pool.submit(move || shared.execute(|| ()));
        assert!(executes.join().is_err());

        let earlier = pool.submit(|| ());
        let joins = pool.submit(move || earlier.join());
        assert!(joins.join().is_err());

        let earlier = pool.submit(|| ());
        let awaits = pool.submit(move || tokio_test::block_on(earlier));
        assert!(awaits.join().is_err());
    });
}

#[test]
fn a_job_may_wait_for_another_pool() {
    with_timeout(|| {
        let outer = Pool::new(Limits { workers: 1, capacity: 1 }).unwrap();
        let inner = Pool::new(Limits { workers: 1, capacity: 1 }).unwrap();
        let handle = outer.submit(move || inner.submit(|| 7).join().unwrap());
        assert_eq!(handle.join().unwrap(), 7);
    });
}

#[test]
fn an_awaited_handle_wakes_the_task_that_polled_it_last() {
    with_timeout(|| {
        let pool = Pool::new(Limits { workers: 1, capacity: 1 }).unwrap();
        let occupied = occupy_worker(&pool);
        let mut future = pool.submit(|| 7);

        // Each `spawn` polls with a waker of its own, as if the future had moved to another task.
        assert_pending!(spawn(&mut future).poll());
        let mut task = spawn(future);
        assert_pending!(task.poll());

        drop(occupied);
        drop(pool);
        assert!(task.is_woken());
        assert_eq!(assert_ready!(task.poll()).unwrap(), 7);
    });
}

#[test]
fn a_handle_that_loses_in_select_can_still_be_awaited_or_joined() {
    with_timeout(|| {
        let pool = Pool::new(Limits { workers: 1, capacity: 2 }).unwrap();
        let occupied = occupy_worker(&pool);
        let mut joined = pool.submit(|| 1);
        let mut awaited = pool.submit(|| 2);
        tokio_test::block_on(async {
            tokio::select! {
                biased;
                _ = &mut joined => panic!("the job is still queued"),
                _ = &mut awaited => panic!("the job is still queued"),
                () = async {} => {}
            }
        });

        // Another thread releases the worker, so that `join` can begin while its job is queued.
        thread::spawn(move || drop(occupied));
        assert_eq!(joined.join().unwrap(), 1);
        assert_eq!(tokio_test::block_on(awaited).unwrap(), 2);
    });
}

#[test]
fn a_result_wakes_only_the_task_that_awaits_it() {
    with_timeout(|| {
        for waiters in [1, 100, 10_000] {
            let pool = Pool::new(Limits { workers: 1, capacity: waiters + 2 }).unwrap();
            let occupied = occupy_worker(&pool);
            let mut tasks = vec![spawn(pool.submit(|| ()))];
            // This job stops the worker after the first result.
            let (pause, paused) = sync_channel(0);
            pool.submit(move || [pause.send(()), pause.send(())]);
            for _ in 1..waiters {
                tasks.push(spawn(pool.submit(|| ())));
            }
            for task in &mut tasks {
                assert_pending!(task.poll());
            }

            drop(occupied);
            paused.recv().unwrap();
            assert_eq!(tasks.iter().filter(|task| task.is_woken()).count(), 1);
        }
    });
}

#[test]
fn waiting_for_a_result_again_panics_instead_of_hanging() {
    with_timeout(|| {
        let pool = Pool::new(Limits { workers: 1, capacity: 1 }).unwrap();
        let mut handle = pool.submit(|| ());
        tokio_test::block_on(&mut handle).unwrap();

        assert!(catch_unwind(AssertUnwindSafe(|| spawn(&mut handle).poll())).is_err());
        assert!(catch_unwind(AssertUnwindSafe(|| handle.join())).is_err());
    });
}

#[test]
fn queued_counts_the_jobs_that_wait_for_a_worker() {
    with_timeout(|| {
        let pool = Pool::new(Limits { workers: 1, capacity: 8 }).unwrap();
        let occupied = occupy_worker(&pool);
        pool.submit(|| ());
        let last = pool.submit(|| ());
        assert_eq!(pool.queued(), 2);

        drop(occupied);
        last.join().unwrap();
        assert_eq!(pool.queued(), 0);
    });
}

#[test]
fn threads_are_named_after_the_pool() {
    with_timeout(|| {
        let pool = Pool::with_name("resize", Limits { workers: 1, capacity: 1 }).unwrap();
        let worker = pool.submit(thread::current).join().unwrap();
        assert_eq!(worker.name(), Some("resize-0"));
    });
}

#[test]
#[should_panic(expected = "at least one worker")]
fn zero_workers_are_rejected() {
    let _ = Pool::new(Limits { workers: 0, capacity: 1 });
}

#[test]
#[should_panic(expected = "at least one job")]
fn zero_capacity_is_rejected() {
    let _ = Pool::new(Limits { workers: 1, capacity: 0 });
}

#[test]
fn clones_share_the_workers_and_outlive_the_original() {
    with_timeout(|| {
        let pool = Pool::new(Limits { workers: 1, ..Limits::default() }).unwrap();
        let clone = pool.clone();
        let occupied = occupy_worker(&pool);
        pool.execute(|| ());

        // This would hang if it waited for the workers.
        drop(pool);
        assert_eq!(clone.queued(), 1);

        drop(occupied);
        assert_eq!(clone.submit(|| 7).join().unwrap(), 7);
    });
}
