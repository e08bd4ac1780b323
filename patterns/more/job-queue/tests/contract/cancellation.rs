//! Tests the cancel safety of the in-memory job queue.
//!
//! `holds` reruns a test once for every point at which a future in `cancel_anywhere` can be
//! dropped. `stall_anywhere` instead stops polling a future that stays alive. If that future holds
//! something that its task then waits for, the task hangs, which is known as a futurelock.

#![expect(clippy::disallowed_methods, reason = "the tests sleep on a paused clock")]

use std::pin::pin;
use std::time::Duration;

use cancel_anywhere::{Checker, Failure, cancel_anywhere, holds, stall_anywhere};
use job_queue::Priority::Normal;
use job_queue::{JobQueue, Lease, Policy};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);

/// A job that loses its only attempt becomes a dead letter, and never reaches a worker.
const POLICY: Policy = Policy { capacity: 1, max_attempts: 1, retry_delay: Duration::ZERO };

fn finish(job: Lease<u32>) -> u32 {
    let body = *job;
    job.done();
    body
}

/// Checks that the checker found a task that hangs because of a stalled future.
fn assert_futurelock(failure: &Failure) {
    let trace = failure.to_string();
    assert!(trace.contains("stalled here") && trace.contains("hangs here"), "{trace}");
}

#[test]
fn a_cancelled_push_adds_nothing_and_frees_its_slot() {
    holds(async || {
        let queue = JobQueue::new(POLICY);
        let mut producers = JoinSet::new();
        for body in 1..=3 {
            let queue = queue.clone();
            producers.spawn(async move {
                cancel_anywhere(queue.push(Normal, body)).await?;
                Some(body)
            });
        }

        let mut received = Vec::new();
        while let Ok(job) = timeout(SECOND, queue.next()).await {
            received.push(finish(job));
        }

        // A producer returns its job only if its push was not cancelled.
        let results = producers.join_all().await;
        let pushed: Vec<_> = results.into_iter().flatten().collect();
        assert_eq!(received, pushed);
        assert_eq!(queue.try_push(Normal, 4), Ok(()));
    });
}

#[test]
fn a_cancelled_next_leaves_its_job_and_its_attempt_to_another_worker() {
    holds(async || {
        let queue = JobQueue::new(POLICY);
        for body in 1..=2 {
            let shared = queue.clone();
            let first = tokio::spawn(async move { cancel_anywhere(shared.next()).await });
            let shared = queue.clone();
            let second = tokio::spawn(async move { shared.next().await });
            // The clock only advances once both workers are waiting.
            sleep(SECOND).await;

            queue.push(Normal, body).await;
            if let Some(job) = first.await.unwrap() {
                // The first worker was not cancelled, so the second needs a job of its own.
                assert_eq!(finish(job), body);
                queue.push(Normal, body).await;
            }
            assert_eq!(finish(second.await.unwrap()), body);
        }
    });
}

#[test]
fn a_push_that_is_kept_but_not_polled_holds_on_to_a_slot() {
    let result = Checker::new().run(async || {
        let queue = JobQueue::new(POLICY);
        queue.push(Normal, 1).await;
        let worker = queue.clone();
        tokio::spawn(async move {
            loop {
                worker.next().await.done();
            }
        });

        // If the second push stalls, the only slot is reserved for it, and the third push hangs.
        let mut kept = pin!(queue.push(Normal, 2));
        stall_anywhere(&mut kept).await;
        queue.push(Normal, 3).await;
    });
    assert_futurelock(&result.unwrap_err());
}

/// A job only leaves the queue while `next` is being polled.
#[test]
fn a_next_that_is_kept_but_not_polled_holds_on_to_no_job() {
    holds(async || {
        let queue = JobQueue::new(POLICY);
        let producer = queue.clone();
        tokio::spawn(async move { producer.push(Normal, 7).await });

        let mut kept = pin!(queue.next());
        let was_stalled = stall_anywhere(&mut kept).await.is_none();
        if was_stalled {
            assert_eq!(finish(queue.next().await), 7);
        }
    });
}
