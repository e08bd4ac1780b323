//! One test per guarantee of the keyed queue.
//!
//! A job counts as running until its guard is dropped. The clock is paused, so a timeout expires as
//! soon as all tasks wait, and shows reliably that a call is blocked.

use std::env;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use keyed_queue::{JobGuard, KeyedQueue, Limits, PushError};
use tokio::runtime::{Builder, Handle};
use tokio::time::timeout;

type Queue<T> = KeyedQueue<&'static str, T>;

const SECOND: Duration = Duration::from_secs(1);
const LIMITS: Limits = Limits { total: 10, per_key: 5 };

async fn is_blocked(future: impl Future) -> bool {
    timeout(SECOND, future).await.is_err()
}

/// Awaits a call that must not block.
async fn without_hanging<F: Future>(future: F) -> F::Output {
    timeout(SECOND, future).await.expect("the call hangs")
}

async fn start_job<T>(queue: &Queue<T>) -> JobGuard<&'static str, T> {
    without_hanging(queue.next()).await.expect("the queue has a job")
}

/// Creates a queue with these jobs. The first letter of each is its key.
async fn queue_of(limits: Limits, jobs: &[&'static str]) -> Queue<&'static str> {
    let queue = KeyedQueue::new(limits);
    for job in jobs {
        without_hanging(queue.push(&job[..1], *job)).await.unwrap();
    }
    queue
}

#[tokio::test(start_paused = true)]
async fn jobs_with_the_same_key_run_in_order_and_one_at_a_time() {
    let queue = queue_of(LIMITS, &["a1", "a2", "a3"]).await;
    for expected in ["a1", "a2", "a3"] {
        let job = start_job(&queue).await;
        assert_eq!(*job, expected);
        assert!(is_blocked(queue.next()).await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_running_job_holds_back_a_job_that_is_pushed_later() {
    let queue = queue_of(LIMITS, &["a1"]).await;
    let running = start_job(&queue).await;
    without_hanging(queue.push("a", "a2")).await.unwrap();
    assert!(is_blocked(queue.next()).await);

    drop(running);
    assert_eq!(*start_job(&queue).await, "a2");
}

#[tokio::test(start_paused = true)]
async fn a_backlog_does_not_block_other_keys() {
    let queue = queue_of(LIMITS, &["a1", "a2", "a3", "b1"]).await;
    let first = start_job(&queue).await;
    let second = start_job(&queue).await;
    assert_eq!([*first.key(), *second.key()], ["a", "b"]);
}

#[tokio::test(start_paused = true)]
async fn keys_take_turns() {
    let queue = queue_of(LIMITS, &["a1", "a2", "a3", "b1", "b2", "c1"]).await;
    for expected in ["a1", "b1", "c1", "a2", "b2", "a3"] {
        assert_eq!(*start_job(&queue).await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_key_rejects_jobs_without_using_up_the_queue() {
    let queue = queue_of(Limits { total: 3, per_key: 2 }, &["a1", "a2"]).await;
    let running = start_job(&queue).await;
    assert_eq!(without_hanging(queue.push("a", "a3")).await, Err(PushError::KeyFull("a3")));
    assert_eq!(without_hanging(queue.push("b", "b1")).await, Ok(()));

    drop(running);
    assert_eq!(without_hanging(queue.push("a", "a3")).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn push_waits_while_the_queue_is_full() {
    let queue = queue_of(Limits { total: 2, per_key: 2 }, &["a1", "a2"]).await;
    let running = start_job(&queue).await;
    let mut push = pin!(queue.push("a", "a3"));
    assert!(is_blocked(&mut push).await, "a running job counts too");

    drop(running);
    assert_eq!(without_hanging(push).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn close_rejects_new_and_waiting_pushes() {
    let queue = queue_of(Limits { total: 1, per_key: 1 }, &["a1"]).await;
    let mut waiting = pin!(queue.push("b", "b1"));
    assert!(is_blocked(&mut waiting).await);

    queue.close();
    assert_eq!(without_hanging(waiting).await, Err(PushError::Closed("b1")));
    assert_eq!(without_hanging(queue.push("c", "c1")).await, Err(PushError::Closed("c1")));
}

#[tokio::test(start_paused = true)]
async fn workers_stop_once_a_closed_queue_has_finished_its_jobs() {
    let queue = queue_of(LIMITS, &["a1", "a2"]).await;
    let running = start_job(&queue).await;
    queue.close();
    assert!(is_blocked(queue.next()).await, "a job is still in the backlog");

    drop(running);
    assert_eq!(*start_job(&queue).await, "a2");
    assert!(without_hanging(queue.next()).await.is_none());
}

#[tokio::test(start_paused = true)]
async fn closing_an_empty_queue_stops_all_idle_workers() {
    let queue = queue_of(LIMITS, &[]).await;
    let mut first = pin!(queue.next());
    let mut second = pin!(queue.next());
    assert!(is_blocked(&mut first).await);
    assert!(is_blocked(&mut second).await);

    queue.close();
    assert!(without_hanging(first).await.is_none());
    assert!(without_hanging(second).await.is_none());
}

#[tokio::test(start_paused = true)]
async fn a_worker_that_panics_releases_its_key() {
    let queue = queue_of(LIMITS, &["a1", "a2"]).await;
    let job = start_job(&queue).await;
    let worker = tokio::spawn(async move { panic!("while running {}", *job) });

    assert!(worker.await.is_err());
    assert_eq!(*start_job(&queue).await, "a2");
}

/// The body of a job, for tests in which dropping it can panic.
enum Body {
    Harmless,
    PanicsOnDrop,
}

impl Drop for Body {
    fn drop(&mut self) {
        assert!(matches!(self, Self::Harmless), "while dropping a job");
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_that_panics_when_dropped_releases_its_key() {
    let queue = KeyedQueue::new(LIMITS);
    without_hanging(queue.push("a", Body::PanicsOnDrop)).await.unwrap();
    without_hanging(queue.push("a", Body::Harmless)).await.unwrap();
    let job = start_job(&queue).await;

    let worker = tokio::spawn(async move { drop(job) });
    assert!(worker.await.is_err());

    drop(start_job(&queue).await);
}

#[tokio::test(start_paused = true)]
async fn a_rejected_job_that_panics_when_dropped_does_not_break_the_queue() {
    let queue = KeyedQueue::new(Limits { total: 2, per_key: 1 });
    without_hanging(queue.push("a", Body::Harmless)).await.unwrap();

    // The key is full, so the caller gets the job back, and panics when it drops it.
    let producer = queue.clone();
    let rejected = tokio::spawn(async move { drop(producer.push("a", Body::PanicsOnDrop).await) });
    assert!(without_hanging(rejected).await.is_err());

    without_hanging(queue.push("b", Body::Harmless)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn dropping_the_queue_frees_its_jobs_and_leaves_no_task() {
    let body = Arc::new(());
    let queue = KeyedQueue::new(LIMITS);
    for key in ["a", "a", "b"] {
        without_hanging(queue.push(key, Arc::clone(&body))).await.unwrap();
    }
    let running = start_job(&queue).await;

    drop(queue);
    drop(running);
    assert_eq!(Arc::strong_count(&body), 1);
    assert_eq!(Handle::current().metrics().num_alive_tasks(), 0);
}

/// Every key gets two jobs and is never used again. `COOKBOOK_DEEP=1` uses a million keys.
#[test]
fn short_lived_keys_leave_no_memory_behind() {
    let keys = if env::var_os("COOKBOOK_DEEP").is_some() { 1_000_000 } else { 5_000 };
    // Allocations are counted per thread, so the runtime must use only this one.
    let runtime = Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    let queue = KeyedQueue::new(LIMITS);
    let use_keys = async {
        for key in 0..keys {
            without_hanging(queue.push(key, ())).await.unwrap();
            without_hanging(queue.push(key, ())).await.unwrap();
            drop(without_hanging(queue.next()).await.unwrap());
            drop(without_hanging(queue.next()).await.unwrap());
        }
    };

    let growth = allocation_counter::measure(|| runtime.block_on(use_keys)).bytes_current;
    println!("{keys} keys left {growth} bytes");
    assert!(growth < 10_000);
}

#[test]
#[should_panic(expected = "`per_key` must be at least 1")]
fn a_limit_of_zero_is_rejected() {
    Queue::<()>::new(Limits { total: 1, per_key: 0 });
}

#[test]
#[should_panic(expected = "`per_key` must not be more than `total`")]
fn a_limit_per_key_above_the_total_is_rejected() {
    Queue::<()>::new(Limits { total: 1, per_key: 2 });
}
