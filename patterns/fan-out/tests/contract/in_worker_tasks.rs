//! Additional guarantees of the fan-out variants that spawn worker tasks.
//!
//! `fan_out(items, limit, work)` returns all results in item order, and `as_completed` yields
//! `(index, result)` as each item finishes. A result is an `Err` if the work panicked.
//!
//! `main.rs` compiles this file for `channel` and for `lock`, as `super::variant`. It also provides
//! `sleep_seconds`, which sleeps and returns its argument, and `finish`, which awaits a future but
//! fails if it hangs.

use std::future::pending;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::thread;
use std::time::{Duration, Instant};

use futures_util::{FutureExt, StreamExt};
use tokio::runtime::Runtime;
use tokio_test::{assert_pending, task::spawn};

use super::variant::{as_completed, fan_out};
use crate::{finish, sleep_seconds};

#[tokio::test(start_paused = true)]
async fn the_work_continues_while_the_stream_is_not_polled() {
    let results = as_completed([1, 2, 3], 1, sleep_seconds);
    sleep_seconds(10).await;

    let ready_results = results.count().now_or_never();
    assert_eq!(ready_results, Some(3));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_work_runs_on_several_threads() {
    // Each item occupies its thread until the other one has started too.
    let wait_for_the_other = async |started: Arc<AtomicUsize>| {
        started.fetch_add(1, SeqCst);
        let start = Instant::now();
        while started.load(SeqCst) < 2 {
            assert!(start.elapsed() < Duration::from_secs(30), "the other item never started");
            thread::yield_now();
        }
    };

    let started = Arc::new(AtomicUsize::new(0));
    let results = finish(fan_out(vec![started; 2], 2, wait_for_the_other)).await;
    assert!(results.iter().all(Result::is_ok));
}

#[tokio::test(start_paused = true)]
async fn no_item_starts_after_the_stream_is_dropped() {
    let stream = Arc::new(Mutex::new(None));
    let started = Arc::new(AtomicUsize::new(0));

    // The first item drops the stream. The work never waits, so aborting the task cannot stop it.
    let shared_stream = Arc::clone(&stream);
    let counter = Arc::clone(&started);
    let results = as_completed(0..10, 1, move |_| {
        counter.fetch_add(1, SeqCst);
        *shared_stream.lock().unwrap() = None;
        async {}
    });
    *stream.lock().unwrap() = Some(results);

    sleep_seconds(1).await;
    assert_eq!(started.load(SeqCst), 1);
}

#[tokio::test(start_paused = true)]
async fn a_consumer_with_many_ready_results_lets_other_tasks_run() {
    let results = as_completed(0..1_000, 8, async |_| {});
    sleep_seconds(1).await;

    let mut consumer = spawn(results.count());
    assert_pending!(consumer.poll(), "it consumed all results without yielding");
}

#[test]
fn a_runtime_shutdown_does_not_leave_the_caller_hanging() {
    let runtime = Runtime::new().unwrap();
    let context = runtime.enter();
    let mut future = spawn(fan_out(0..4, 2, |_| pending::<()>()));
    let mut stream = spawn(as_completed(0..4, 2, |_| pending::<()>()));
    assert_pending!(future.poll());
    assert_pending!(stream.poll_next());

    drop(context);
    drop(runtime);

    assert!(future.is_woken());
    let poll = catch_unwind(AssertUnwindSafe(|| future.poll()));
    assert!(poll.is_err(), "`fan_out` panics, because it cannot return every result");

    assert!(stream.is_woken());
    assert!(matches!(stream.poll_next(), Poll::Ready(None)), "the stream ends early");
}
