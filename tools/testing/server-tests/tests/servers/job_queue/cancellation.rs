//! Tests the cancel safety of the job queue's database variant.
//!
//! `holds_on_each_backend` reruns a test on a new database for every point at which a future in
//! `cancel_anywhere` can be dropped. A call is handed to the queue's background task when it is
//! first polled, so most tests expect it to take effect exactly if it was polled.

use cancel_anywhere::cancel_anywhere;
use job_queue::database::Priority::High;
use job_queue::database::{JobQueue, Options, Policy, Result};
use test_support::sql::{holds_on_each_backend, holds_on_sqlite};
use tokio::sync::mpsc;

use super::{POLICY, fail_next, finish_next, lease_next, open, query_number};

/// Opens a queue with the job 7, which becomes a dead letter if it loses a single attempt.
async fn queue_with_job(url: &str) -> JobQueue<u32> {
    let queue = open(url, Policy { max_attempts: 1, ..POLICY }).await;
    queue.push(High, 7).await.unwrap();
    queue
}

async fn queue_with_dead_letter(url: &str) -> JobQueue<u32> {
    let queue = queue_with_job(url).await;
    fail_next(&queue).await;
    assert_eq!(count_dead_letters(&queue).await, 1);
    queue
}

/// Calls take effect in order, so this also waits for the calls that were cancelled before it.
async fn count_dead_letters(queue: &JobQueue<u32>) -> usize {
    queue.dead_letters().await.unwrap().len()
}

/// Runs a call that may be dropped at any point, and returns whether it was polled at least once.
async fn cancel_call<T>(call: impl Future<Output = Result<T>>) -> bool {
    let mut was_polled = false;
    cancel_anywhere(async {
        was_polled = true;
        call.await.unwrap();
    })
    .await;
    was_polled
}

#[test]
#[ignore = "slow, so `.ci/nightly cancel` runs it"]
fn a_cancelled_open_leaves_a_database_that_can_be_opened() {
    holds_on_each_backend(async |url| {
        cancel_call(JobQueue::<u32>::open(&url, "test", POLICY)).await;
        queue_with_job(&url).await;
    });
}

#[test]
fn a_cancelled_push_can_be_repeated_with_an_idempotency_key() {
    holds_on_each_backend(async |url| {
        let queue = open(&url, POLICY).await;
        let options = Options { idempotency_key: Some("order 1".to_owned()), ..High.into() };
        let was_polled = cancel_call(queue.push(options.clone(), 1)).await;
        queue.push(options, 2).await.unwrap();

        // The second push only adds its job if the first one never started.
        assert_eq!(finish_next(&queue).await, if was_polled { 1 } else { 2 });
        assert_eq!(query_number(&url, "SELECT count(*) FROM test_jobs").await, 1);
    });
}

#[test]
fn a_cancelled_next_loses_no_job_and_no_attempt() {
    holds_on_each_backend(async |url| {
        let queue = queue_with_job(&url).await;
        let job = match cancel_anywhere(queue.next()).await {
            Some(job) => job.unwrap(),
            None => lease_next(&queue).await,
        };

        assert_eq!(job.attempt(), 1);
        assert!(job.done().await.unwrap());
    });
}

#[test]
fn cancelled_queries_leave_the_dead_letters_where_they_are() {
    holds_on_each_backend(async |url| {
        let queue = queue_with_dead_letter(&url).await;
        cancel_call(queue.dead_letters()).await;
        cancel_call(queue.stats()).await;
        assert_eq!(count_dead_letters(&queue).await, 1);
    });
}

#[test]
fn a_cancelled_replay_still_moves_the_dead_letters() {
    holds_on_each_backend(async |url| {
        let queue = queue_with_dead_letter(&url).await;
        let was_polled = cancel_call(queue.replay_dead_letters()).await;

        if was_polled {
            assert_eq!(finish_next(&queue).await, 7);
        } else {
            assert_eq!(count_dead_letters(&queue).await, 1);
        }
    });
}

/// This is why the method is documented as not cancel safe.
#[test]
fn a_cancelled_take_dead_letters_still_deletes_them() {
    holds_on_each_backend(async |url| {
        let queue = queue_with_dead_letter(&url).await;
        let was_polled = cancel_call(queue.take_dead_letters()).await;
        assert_eq!(count_dead_letters(&queue).await, usize::from(!was_polled));
    });
}

#[test]
fn a_cancelled_done_finishes_the_job_once_it_has_been_polled() {
    holds_on_each_backend(async |url| {
        let queue = queue_with_job(&url).await;
        let job = lease_next(&queue).await;
        let was_polled = cancel_call(job.done()).await;

        // If `done` was never polled, the lease was dropped, which used up the only attempt.
        assert_eq!(count_dead_letters(&queue).await, usize::from(!was_polled));
        let done = query_number(&url, "SELECT count(*) FROM test_jobs WHERE state = 'done'").await;
        assert_eq!(done, i64::from(was_polled));
    });
}

/// `run` never talks to the database, so one backend is enough.
#[test]
fn a_cancelled_run_keeps_the_lease_and_loses_no_output_of_cancel_safe_work() {
    holds_on_sqlite(async |url| {
        let job = lease_next(&queue_with_job(&url).await).await;
        let (sender, mut receiver) = mpsc::channel(1);
        tokio::spawn(async move { sender.send("output").await });

        let result = match cancel_anywhere(job.run(receiver.recv())).await {
            Some(result) => result,
            None => job.run(receiver.recv()).await,
        };
        assert_eq!(result, Some(Some("output")));
        assert!(job.done().await.unwrap());
    });
}
