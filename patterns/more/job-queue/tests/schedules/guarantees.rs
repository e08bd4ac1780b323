//! Checks the in-memory job queue for race conditions.
//!
//! `holds(n, scenario)` runs a scenario under every schedule with up to `n` preemptions, and fails
//! on a panic or a deadlock. It returns the number of schedules, which the tests check to be sure
//! that it explored something.
//!
//! The checker treats `consume_budget` in `next` as a yield, so it takes three preemptions to put
//! another thread between a worker's check and its wait.

use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use interleave::{assert_explored, block_on, holds};

use crate::lock::Priority::High;
use crate::lock::{JobQueue, Policy};

const POLICY: Policy = Policy { capacity: 1, max_attempts: 1, retry_delay: Duration::ZERO };

/// Calls `run` on another thread, with a clone of the queue.
fn spawn<R: Send + 'static>(queue: &JobQueue<u32>, run: fn(&JobQueue<u32>) -> R) -> JoinHandle<R> {
    let queue = queue.clone();
    thread::spawn(move || run(&queue))
}

fn finish_next(queue: &JobQueue<u32>) -> u32 {
    let job = block_on(queue.next());
    let body = *job;
    job.done();
    body
}

/// Polls a future once and then drops it, which cancels it unless it was ready.
fn poll_once<F: Future>(future: F) -> Poll<F::Output> {
    pin!(future).poll(&mut Context::from_waker(Waker::noop()))
}

#[test]
fn two_workers_get_one_job_each() {
    let schedules = holds(2, || {
        let queue = JobQueue::new(Policy { capacity: 2, ..POLICY });
        let worker = spawn(&queue, finish_next);
        queue.try_push(High, 1).unwrap();
        queue.try_push(High, 2).unwrap();

        let ours = finish_next(&queue);
        let theirs = worker.join().unwrap();
        assert_eq!(ours + theirs, 3);
    });
    assert_explored(schedules, 2..);
}

#[test]
fn a_failed_job_wakes_an_idle_worker() {
    let schedules = holds(3, || {
        let queue = JobQueue::new(Policy { max_attempts: 2, ..POLICY });
        queue.try_push(High, 7).unwrap();
        let job = block_on(queue.next());
        let worker = spawn(&queue, finish_next);

        drop(job);
        assert_eq!(worker.join().unwrap(), 7);
    });
    assert_explored(schedules, 2..);
}

#[test]
fn a_cancelled_next_loses_no_job_and_no_attempt() {
    let schedules = holds(3, || {
        let queue = JobQueue::new(POLICY);
        let cancelled = spawn(&queue, |queue| poll_once(queue.next()));
        queue.try_push(High, 7).unwrap();

        // The job has one attempt, so it would be a dead letter if the cancellation counted as one.
        let was_cancelled = cancelled.join().unwrap().is_pending();
        if was_cancelled {
            assert_eq!(finish_next(&queue), 7);
        }
    });
    assert_explored(schedules, 2..);
}

#[test]
fn a_cancelled_push_loses_no_slot() {
    let schedules = holds(3, || {
        let queue = JobQueue::new(POLICY);
        queue.try_push(High, 1).unwrap();
        let job = block_on(queue.next());
        let cancelled = spawn(&queue, |queue| poll_once(queue.push(High, 2)));

        job.done();
        let was_added = cancelled.join().unwrap().is_ready();
        let is_full = queue.try_push(High, 3).is_err();
        assert_eq!(is_full, was_added);
    });
    assert_explored(schedules, 2..);
}
