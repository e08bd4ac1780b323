//! Common mistakes in building and using worker pools. Each test passes by showing the bug.
//!
//! `fails` searches the thread schedules for one in which the scenario panics or deadlocks, and
//! `matches` compares its trace with the stored one that the book shows. `note!` adds a line to
//! that trace. `main.rs` replaces the threads, locks and channels used here with the checker's.

use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Mutex};
use std::thread;

use interleave::{fails, note, threads_may_panic};

use crate::lock::variant::{Limits, Pool};

/// A worker puts a mail that it failed to send back into its own bounded queue.
///
/// Once the queue is full, the worker waits for space that only it could free. A worker must never
/// block on its own queue: retry inside the job, or use a send that does not block.
#[test]
fn requeueing_into_a_full_queue_deadlocks() {
    struct Mail {
        number: u32,
        is_retry: bool,
    }

    let schedule = fails(|| {
        let (mails, queue) = sync_channel::<Mail>(1);
        let (sent, results) = sync_channel(2);
        let retries = mails.clone();
        thread::spawn(move || {
            for Mail { number, is_retry } in queue {
                if is_retry {
                    sent.send(number).unwrap();
                } else {
                    note!("fails to send mail {number} and requeues it");
                    retries.send(Mail { number, is_retry: true }).unwrap();
                }
            }
        });

        for number in 1..=2 {
            mails.send(Mail { number, is_retry: false }).unwrap();
            note!("has queued mail {number}");
        }
        for _ in 1..=2 {
            results.recv().unwrap();
        }
    });
    assert!(schedule.message().starts_with("deadlock"));
    schedule.matches("tests/schedules/requeueing_into_a_full_queue_deadlocks.txt");
}

/// The shutdown code closes the job channel while the producer is still sending.
///
/// The send fails and its message is lost; in Go, the program crashes. Stop the producer first, and
/// let the channel close when its sender is dropped.
#[test]
fn closing_the_channel_under_the_producer() {
    let schedule = fails(|| {
        let (sender, messages) = sync_channel(1);
        let producer = thread::spawn(move || {
            for message in 1..=2 {
                note!("fetches message {message}");
                let sent = sender.send(message);
                assert!(sent.is_ok(), "message {message} is lost");
            }
        });

        messages.recv().unwrap();
        note!("shuts down and closes the channel");
        drop(messages);
        producer.join().unwrap();
    });
    assert!(schedule.message().contains("message 2 is lost"));
    schedule.matches("tests/schedules/closing_the_channel_under_the_producer.txt");
}

/// The caller sends all its jobs before it reads the first result.
///
/// The worker blocks on the full results channel, and the caller blocks on the full job channel.
/// Give each job its own channel for the result, so that a worker never waits to deliver one.
#[test]
fn unread_results_block_the_workers() {
    let schedule = fails(|| {
        let (jobs, queue) = sync_channel(1);
        let (finished, results) = sync_channel(1);
        thread::spawn(move || {
            for job in queue {
                finished.send(job).unwrap();
            }
        });

        for job in 1..=4 {
            note!("sends job {job}");
            jobs.send(job).unwrap();
        }
        drop(jobs);
        assert_eq!(results.iter().count(), 4);
    });
    assert!(schedule.message().starts_with("deadlock"));
    schedule.matches("tests/schedules/unread_results_block_the_workers.txt");
}

/// A job starts a thread and joins it, and that thread waits for another job of the same pool.
///
/// The thread is not a worker, so the pool lets it wait. But the only worker is waiting for that
/// thread, so they deadlock. Give the inner job a pool of its own.
#[test]
fn a_job_waits_for_its_pool_through_another_thread() {
    let schedule = fails(|| {
        let pool = Pool::new(Limits { workers: 1, capacity: 1 }).unwrap();
        let shared = pool.clone();
        let outer = pool.submit(move || {
            let helper = thread::spawn(move || {
                let inner = shared.submit(|| ());
                note!("waits for a worker to run the inner job");
                inner.join().unwrap();
            });
            helper.join().unwrap();
        });
        outer.join().unwrap();
    });
    assert!(schedule.message().starts_with("deadlock"));
    schedule.matches("tests/schedules/a_job_waits_for_its_pool_through_another_thread.txt");
}

/// The caller reads one result per job, but a job panics and takes its worker down with it.
///
/// The remaining results never arrive, and the caller blocks forever. Catch the panic in the worker
/// and send it as the job's result.
#[test]
fn a_panic_kills_the_worker() {
    let schedule = fails(|| {
        threads_may_panic();
        let (jobs, queue) = sync_channel(3);
        let (finished, results) = sync_channel(3);
        // The original sender stays alive, as it would in a pool that can start more workers.
        let worker_finished = finished.clone();
        thread::spawn(move || {
            for image in queue {
                note!("converts image {image}");
                assert!(image != 2, "the image is corrupt");
                worker_finished.send(image).unwrap();
            }
        });

        for image in 1..=3 {
            jobs.send(image).unwrap();
        }
        for _ in 1..=3 {
            results.recv().unwrap();
        }
    });
    assert!(schedule.message().starts_with("deadlock"));
    schedule.matches("tests/schedules/a_panic_kills_the_worker.txt");
}

/// Workers share a receiver behind a mutex, and lock it in the condition of a `while let` loop.
///
/// The guard lives until the end of the loop body, so only one job runs at a time. Receive in a
/// separate `let` statement, or use a channel that supports several receivers.
#[test]
fn holding_the_lock_while_a_job_runs() {
    let schedule = fails(|| {
        let (jobs, queue) = sync_channel::<Box<dyn FnOnce() + Send>>(2);
        let queue = Arc::new(Mutex::new(queue));
        let mut workers = Vec::new();
        for _ in 0..2 {
            let queue = Arc::clone(&queue);
            let worker = thread::spawn(move || {
                while let Ok(job) = queue.lock().unwrap().recv() {
                    job();
                }
            });
            workers.push(worker);
        }

        let (sender, receiver) = sync_channel(1);
        let first = move || {
            note!("waits for the second job");
            receiver.recv().unwrap();
        };
        let second = move || sender.send(()).unwrap();
        jobs.send(Box::new(first)).unwrap();
        jobs.send(Box::new(second)).unwrap();

        drop(jobs);
        for worker in workers {
            worker.join().unwrap();
        }
    });
    assert!(schedule.message().starts_with("deadlock"));
    schedule.matches("tests/schedules/holding_the_lock_while_a_job_runs.txt");
}
