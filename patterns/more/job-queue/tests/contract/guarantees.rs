//! One test per guarantee of the in-memory job queue.
//!
//! The clock is paused, so timeouts and retry delays take no real time. `tokio_test::task::spawn`
//! wraps a future so that a test can poll it by hand.

use std::sync::Arc;
use std::time::Duration;

use job_queue::Priority::{High, Low, Normal};
use job_queue::{JobQueue, Lease, Policy, TrySendError};
use tokio::task::yield_now;
use tokio::time::{Instant, advance, timeout};
use tokio_test::{assert_pending, assert_ready, task::spawn};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_hours(1);
const POLICY: Policy = Policy { capacity: 10, max_attempts: 3, retry_delay: SECOND };

fn with_capacity(capacity: usize) -> JobQueue<u32> {
    JobQueue::new(Policy { capacity, ..POLICY })
}

async fn lease_next(queue: &JobQueue<u32>) -> Lease<u32> {
    let start = Instant::now();
    let job = timeout(HOUR, queue.next()).await.expect("a job should be ready");
    // An expired timeout polls the future one last time, which would hide a lost wakeup.
    assert!(start.elapsed() < HOUR, "the worker was not woken");
    job
}

/// Takes the next job, marks it as done, and returns its body.
async fn finish_next(queue: &JobQueue<u32>) -> u32 {
    let job = lease_next(queue).await;
    let body = *job;
    job.done();
    body
}

/// Takes the next job and drops its lease, which counts as a failed attempt.
async fn fail_next(queue: &JobQueue<u32>) {
    drop(lease_next(queue).await);
}

async fn assert_empty(queue: &JobQueue<u32>) {
    let job = timeout(HOUR, queue.next()).await;
    assert!(job.is_err(), "the queue should be empty");
}

#[tokio::test(start_paused = true)]
async fn jobs_run_by_priority_and_then_in_order_of_arrival() {
    let queue = with_capacity(10);
    for (priority, body) in [(Low, 5), (Normal, 3), (High, 1), (Normal, 4), (High, 2)] {
        queue.push(priority, body).await;
    }

    for body in 1..=5 {
        assert_eq!(finish_next(&queue).await, body);
    }
}

#[tokio::test(start_paused = true)]
async fn an_urgent_job_overtakes_a_long_backlog() {
    let queue = with_capacity(10_000);
    for _ in 0..2_000 {
        queue.push(Low, 3).await;
    }
    for _ in 0..2_000 {
        queue.push(Normal, 2).await;
    }
    queue.push(High, 1).await;

    assert_eq!(finish_next(&queue).await, 1);
    assert_eq!(finish_next(&queue).await, 2);
}

#[tokio::test(start_paused = true)]
async fn a_full_priority_does_not_keep_out_the_others() {
    let queue = with_capacity(1);
    for (priority, body) in [(Low, 3), (Normal, 2), (High, 1)] {
        assert_eq!(queue.try_push(priority, body), Ok(()));
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_job_is_retried_after_a_delay_that_doubles() {
    let queue = with_capacity(1);
    queue.push(High, 7).await;
    let start = Instant::now();

    fail_next(&queue).await;
    fail_next(&queue).await;
    assert_eq!(start.elapsed().as_secs(), 1);

    assert_eq!(finish_next(&queue).await, 7);
    assert_eq!(start.elapsed().as_secs(), 3);
}

#[tokio::test(start_paused = true)]
async fn a_huge_retry_delay_does_not_overflow() {
    let queue = JobQueue::new(Policy { retry_delay: Duration::MAX, ..POLICY });
    queue.push(High, 7).await;

    fail_next(&queue).await;
    assert_empty(&queue).await;
}

#[tokio::test(start_paused = true)]
async fn retried_jobs_keep_their_priority() {
    let queue = with_capacity(10);
    for (priority, body) in [(Low, 3), (Normal, 2), (High, 1)] {
        queue.push(priority, body).await;
    }
    let high = lease_next(&queue).await;
    let normal = lease_next(&queue).await;
    let low = lease_next(&queue).await;

    // The retries become due in the reverse order of their priorities.
    for job in [low, normal, high] {
        drop(job);
        advance(SECOND).await;
    }
    for body in 1..=3 {
        assert_eq!(finish_next(&queue).await, body);
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_becomes_a_dead_letter_after_its_last_attempt() {
    let queue = with_capacity(1);
    queue.push(High, 7).await;
    for _ in 0..POLICY.max_attempts {
        assert!(queue.take_dead_letters().is_empty());
        fail_next(&queue).await;
    }

    assert_empty(&queue).await;
    assert_eq!(queue.take_dead_letters(), [7]);
    assert!(queue.take_dead_letters().is_empty());
}

#[tokio::test(start_paused = true)]
async fn dead_letters_do_not_count_toward_the_capacity() {
    let queue = JobQueue::new(Policy { capacity: 1, max_attempts: 1, ..POLICY });
    for body in 1..=3 {
        assert_eq!(queue.try_push(High, body), Ok(()));
        fail_next(&queue).await;
    }

    assert_eq!(queue.take_dead_letters(), [1, 2, 3]);
}

#[tokio::test(start_paused = true)]
async fn push_waits_until_a_job_is_done() {
    let queue = with_capacity(1);
    queue.push(High, 1).await;
    let mut push = spawn(queue.push(High, 2));

    fail_next(&queue).await;
    assert_pending!(push.poll(), "a job that awaits a retry keeps its slot");
    let job = lease_next(&queue).await;
    assert_pending!(push.poll(), "a leased job keeps its slot");

    job.done();
    assert!(push.is_woken());
    push.await;
    assert_eq!(finish_next(&queue).await, 2);
}

#[tokio::test(start_paused = true)]
async fn try_push_returns_the_job_if_the_queue_is_full() {
    let queue = with_capacity(1);
    assert_eq!(queue.try_push(High, 1), Ok(()));
    assert_eq!(queue.try_push(High, 2), Err(TrySendError::Full(2)));
}

#[tokio::test(start_paused = true)]
async fn try_push_does_not_overtake_a_waiting_push() {
    let queue = with_capacity(1);
    queue.push(High, 1).await;
    let mut push = spawn(queue.push(High, 2));
    assert_pending!(push.poll());

    finish_next(&queue).await;
    assert_eq!(queue.try_push(High, 3), Err(TrySendError::Full(3)));
}

#[tokio::test(start_paused = true)]
async fn waiting_pushes_are_admitted_in_order_of_arrival() {
    let queue = with_capacity(1);
    queue.push(High, 1).await;
    let mut first = spawn(queue.push(High, 2));
    let mut second = spawn(queue.push(High, 3));
    assert_pending!(first.poll());
    assert_pending!(second.poll());

    finish_next(&queue).await;
    assert_pending!(second.poll(), "the free slot is reserved for the first caller");
    assert_ready!(first.poll());
}

#[tokio::test(start_paused = true)]
async fn a_retry_reaches_an_idle_worker_although_another_was_cancelled() {
    let queue = with_capacity(1);
    queue.push(High, 7).await;
    let job = lease_next(&queue).await;
    let mut cancelled = spawn(queue.next());
    assert_pending!(cancelled.poll());
    let worker_queue = queue.clone();
    let worker = tokio::spawn(async move { finish_next(&worker_queue).await });
    yield_now().await;

    // The first worker learns when the retry is due, and then stops waiting for it.
    drop(job);
    assert_pending!(cancelled.poll());
    drop(cancelled);

    assert_eq!(worker.await.unwrap(), 7);
}

#[tokio::test(start_paused = true)]
async fn a_job_whose_task_panics_is_retried() {
    let queue = with_capacity(1);
    queue.push(High, 7).await;
    let job = lease_next(&queue).await;

    let task = tokio::spawn(async move { panic!("job {} fails on purpose", *job) });
    assert!(task.await.is_err());
    assert_eq!(finish_next(&queue).await, 7);
}

/// The queue cannot be closed, so a worker that wants to drain it stops when `next` times out.
#[tokio::test(start_paused = true)]
async fn a_timeout_longer_than_the_backoff_drains_the_queue() {
    let queue = with_capacity(100);
    for body in 0..100 {
        queue.push(High, body).await;
    }

    // Every tenth job fails twice, so the longest backoff is two seconds.
    let mut failures = 0;
    let mut done = 0;
    while let Ok(job) = timeout(3 * SECOND, queue.next()).await {
        if *job % 10 == 0 && failures < 20 {
            failures += 1;
        } else {
            job.done();
            done += 1;
        }
    }
    assert_eq!(done, 100);
}

/// The runtime has one thread, so the test only resumes before the worker ends if `next` yields.
#[tokio::test]
async fn a_busy_worker_yields_to_other_tasks() {
    let queue = with_capacity(1);
    let busy = tokio::spawn(async move {
        for body in 0..1_000 {
            queue.try_push(High, body).unwrap();
            queue.next().await.done();
        }
    });

    yield_now().await;
    assert!(!busy.is_finished());
}

#[tokio::test(start_paused = true)]
async fn dropping_the_queue_drops_its_jobs() {
    let queue = JobQueue::new(POLICY);
    let body = Arc::new(());
    queue.push(High, Arc::clone(&body)).await;
    queue.push(High, Arc::clone(&body)).await;

    // One job awaits a retry, and the other is ready.
    drop(queue.next().await);

    drop(queue);
    assert_eq!(Arc::strong_count(&body), 1);
}

#[test]
#[should_panic(expected = "capacity of at least 1")]
fn a_capacity_of_zero_panics() {
    with_capacity(0);
}

#[test]
#[should_panic(expected = "at least one attempt")]
fn zero_attempts_panic() {
    JobQueue::<u32>::new(Policy { max_attempts: 0, ..POLICY });
}
