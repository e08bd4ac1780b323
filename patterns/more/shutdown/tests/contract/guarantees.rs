//! Tests of how `Shutdown` signals tasks to stop, waits for them, and reports their panics.
//!
//! Most tests pause tokio's clock, which then jumps ahead whenever all tasks are waiting, so they
//! can check exact durations without taking any time.

use std::future::{pending, ready};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use futures_util::{StreamExt, stream};
use shutdown::Shutdown;
use tokio::runtime::Builder;
use tokio::sync::{mpsc, oneshot};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, timeout};
use tokio_test::{assert_pending, assert_ready, task};

const SECOND: Duration = Duration::from_secs(1);

#[tokio::test(start_paused = true)]
async fn waiting_tasks_stop_at_once() {
    let shutdown = Shutdown::new();
    let clone = shutdown.clone();
    shutdown.spawn("stopped", shutdown.stopped());
    shutdown.spawn("run", async move { clone.run(pending::<()>()).await });
    shutdown.spawn("stream", stream::pending::<()>().take_until(shutdown.stopped()).count());
    yield_now().await;

    let start = Instant::now();
    let unfinished = shutdown.finish(SECOND).await;
    assert!(unfinished.is_empty(), "{unfinished:?}");
    assert_eq!(start.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn finish_returns_when_the_last_task_ends() {
    let shutdown = Shutdown::new();
    shutdown.spawn("fast", sleep(SECOND));
    shutdown.spawn("slow", sleep(SECOND * 3));

    let start = Instant::now();
    let unfinished = shutdown.finish(SECOND * 10).await;
    assert!(unfinished.is_empty(), "{unfinished:?}");
    assert_eq!(start.elapsed(), SECOND * 3);
}

#[tokio::test(start_paused = true)]
async fn finish_times_out_without_aborting_tasks() {
    let shutdown = Shutdown::new();
    for seconds in [3, 20, 20, 30] {
        shutdown.spawn("task", sleep(SECOND * seconds));
    }

    let start = Instant::now();
    let unfinished = shutdown.finish(SECOND * 10).await;
    assert_eq!(unfinished.len(), 3);
    assert_eq!(start.elapsed(), SECOND * 10);

    // After 25 seconds in total, only the task that takes 30 is left.
    let unfinished = shutdown.finish(SECOND * 15).await;
    assert_eq!(unfinished.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn finish_names_unfinished_tasks_oldest_first() {
    let shutdown = Shutdown::new();
    let ends = shutdown.spawn("ends", async {});
    shutdown.spawn("server", pending::<()>());
    ends.await.unwrap();
    shutdown.spawn("client", pending::<()>());
    shutdown.spawn("client", pending::<()>());

    assert_eq!(shutdown.finish(SECOND).await, ["server", "client", "client"]);
}

#[test]
fn finish_times_out_even_if_tasks_block_all_workers() {
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_time().build().unwrap();
    let shutdown = Shutdown::new();
    let (unblock, unblocked) = sync_channel(0);
    let (report_start, started) = oneshot::channel();

    let unfinished = runtime.block_on(async {
        shutdown.spawn("blocked", async move {
            report_start.send(()).unwrap();
            unblocked.recv_timeout(Duration::from_mins(1))
        });
        started.await.unwrap();
        shutdown.finish(Duration::from_millis(1)).await
    });

    // This succeeds only if the task is still blocking the worker.
    unblock.send(()).expect("`finish` waited for the worker");
    assert_eq!(unfinished.len(), 1);
}

#[tokio::test]
async fn tasks_get_a_chance_to_stop_even_with_a_timeout_of_zero() {
    let shutdown = Shutdown::new();
    shutdown.spawn("task", shutdown.stopped());

    let unfinished = shutdown.finish(Duration::ZERO).await;
    assert!(unfinished.is_empty(), "{unfinished:?}");
}

#[tokio::test(start_paused = true)]
async fn finish_can_be_called_concurrently() {
    let shutdown = Shutdown::new();
    shutdown.spawn("slow", sleep(SECOND * 3));

    let short = shutdown.finish(SECOND);
    let long = shutdown.finish(SECOND * 10);
    let (unfinished_after_short, unfinished_after_long) = tokio::join!(short, long);

    assert_eq!(unfinished_after_short.len(), 1);
    assert!(unfinished_after_long.is_empty(), "{unfinished_after_long:?}");
}

#[tokio::test(start_paused = true)]
async fn finish_waits_for_a_task_that_is_spawned_after_stop() {
    let shutdown = Shutdown::new();
    let clone = shutdown.clone();
    shutdown.spawn("parent", async move {
        clone.stopped().await;
        clone.spawn("child", sleep(SECOND));
    });

    let start = Instant::now();
    let unfinished = shutdown.finish(SECOND * 2).await;
    assert!(unfinished.is_empty(), "{unfinished:?}");
    assert_eq!(start.elapsed(), SECOND);
}

#[tokio::test(start_paused = true)]
async fn a_consumer_drains_its_queue_after_the_producer_has_stopped() {
    let shutdown = Shutdown::new();
    let (orders, mut queue) = mpsc::channel(8);
    let stopped = shutdown.stopped();
    shutdown.spawn("producer", async move {
        stopped.await;
        orders.send("last order").await.unwrap();
    });
    let consumer = shutdown.spawn("consumer", async move {
        assert_eq!(queue.recv().await, Some("last order"));
        assert_eq!(queue.recv().await, None);
    });

    let unfinished = shutdown.finish(SECOND).await;
    assert!(unfinished.is_empty(), "{unfinished:?}");
    consumer.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_task_that_panics_or_is_aborted_counts_as_ended() {
    let shutdown = Shutdown::new();
    let panics = shutdown.spawn("panics", async { panic!("on purpose") });
    shutdown.spawn("never polled", pending::<()>()).abort();
    let waiting = shutdown.spawn("waiting", pending::<()>());
    yield_now().await;
    waiting.abort();

    let unfinished = shutdown.finish(SECOND).await;
    assert!(unfinished.is_empty(), "{unfinished:?}");
    assert!(panics.await.unwrap_err().is_panic());
}

#[tokio::test(start_paused = true)]
async fn tasks_of_a_dropped_runtime_count_as_ended() {
    let shutdown = Shutdown::new();
    let runtime = Builder::new_current_thread().build().unwrap();
    let handle = runtime.handle().clone();

    // Spawn one task on the other runtime before it is shut down, and one afterwards.
    let context = handle.enter();
    shutdown.spawn("before", pending::<()>());
    runtime.shutdown_background();
    shutdown.spawn("after", pending::<()>());
    drop(context);

    let unfinished = shutdown.finish(SECOND).await;
    assert!(unfinished.is_empty(), "{unfinished:?}");
}

#[tokio::test(start_paused = true)]
async fn panicked_names_the_first_task_that_panicked() {
    let shutdown = Shutdown::new();
    shutdown.spawn("returns", async {});
    shutdown.spawn("aborted", pending::<()>()).abort();
    timeout(SECOND, shutdown.panicked()).await.unwrap_err();

    let mut waiter = task::spawn(shutdown.panicked());
    assert_pending!(waiter.poll());
    shutdown.spawn("first", async { panic!("on purpose") }).await.unwrap_err();
    assert!(waiter.is_woken());

    shutdown.spawn("second", async { panic!("on purpose") }).await.unwrap_err();
    assert_eq!(assert_ready!(waiter.poll()), "first");
    assert_eq!(timeout(SECOND, shutdown.panicked()).await.unwrap(), "first");
    assert!(!shutdown.is_stopping());
}

#[test]
fn stop_needs_no_runtime_and_reaches_every_clone() {
    let shutdown = Shutdown::new();
    let mut stopped = task::spawn(shutdown.stopped());
    assert_pending!(stopped.poll());
    assert!(!shutdown.is_stopping());

    shutdown.clone().stop();
    assert!(shutdown.is_stopping());
    assert!(stopped.is_woken());
    assert_ready!(stopped.poll());
}

#[test]
fn dropping_every_clone_is_not_a_stop_signal() {
    let shutdown = Shutdown::new();
    let mut stopped = task::spawn(shutdown.stopped());
    assert_pending!(stopped.poll());

    drop(shutdown);
    assert_pending!(stopped.poll());
}

#[tokio::test]
async fn run_starts_no_work_after_stop() {
    let shutdown = Shutdown::new();
    assert_eq!(shutdown.run(ready(1)).await, Some(1));

    shutdown.stop();
    // The many calls use up tokio's cooperative budget, which must not hide the signal.
    for _ in 0..1_000 {
        assert_eq!(shutdown.run(ready(1)).await, None);
    }
}

#[tokio::test]
async fn a_loop_that_never_has_to_wait_lets_other_tasks_run() {
    let shutdown = Shutdown::new();
    let mut busy = task::spawn(async {
        for _ in 0..1_000 {
            shutdown.run(ready(())).await;
        }
    });

    assert_pending!(busy.poll(), "the loop ran to its end without yielding");
}

/// A waker that records whether it has been woken.
#[derive(Default)]
struct WakeFlag {
    is_woken: AtomicBool,
}

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, SeqCst);
    }
}

/// Something that a task owns, such as a buffered file. It must be dropped before `finish` wakes.
struct Resource {
    finish_woken: Arc<WakeFlag>,
    dropped_in_time: Arc<OnceLock<bool>>,
}

impl Drop for Resource {
    fn drop(&mut self) {
        let is_too_late = self.finish_woken.is_woken.load(SeqCst);
        self.dropped_in_time.set(!is_too_late).unwrap();
    }
}

/// The ways in which a task can end without panicking.
#[derive(Clone, Copy, Debug)]
enum Ending {
    Returns,
    AbortedBeforeFirstPoll,
    AbortedWhileWaiting,
}

#[tokio::test(start_paused = true)]
async fn a_task_drops_what_it_owns_before_it_counts_as_ended() {
    for ending in [Ending::Returns, Ending::AbortedBeforeFirstPoll, Ending::AbortedWhileWaiting] {
        let shutdown = Shutdown::new();
        let finish_woken = Arc::new(WakeFlag::default());
        let dropped_in_time = Arc::new(OnceLock::new());
        let resource = Resource {
            finish_woken: Arc::clone(&finish_woken),
            dropped_in_time: Arc::clone(&dropped_in_time),
        };
        let task = shutdown.spawn("task", async move {
            sleep(SECOND).await;
            resource
        });

        // Poll `finish` with our own waker, so that the resource can see whether it has been woken.
        let waker = Waker::from(Arc::clone(&finish_woken));
        let finishing = pin!(shutdown.finish(Duration::MAX));
        assert_pending!(finishing.poll(&mut Context::from_waker(&waker)));

        match ending {
            Ending::Returns => {}
            Ending::AbortedBeforeFirstPoll => task.abort(),
            Ending::AbortedWhileWaiting => {
                yield_now().await;
                task.abort();
            }
        }
        let _ = task.await;

        assert!(finish_woken.is_woken.load(SeqCst), "{ending:?}");
        assert_eq!(dropped_in_time.get(), Some(&true), "{ending:?}");
    }
}

#[test]
fn the_futures_are_send() {
    fn assert_send(_future: impl Future + Send) {}

    let shutdown = Shutdown::new();
    assert_send(shutdown.run(ready(())));
    assert_send(shutdown.panicked());
    assert_send(shutdown.finish(SECOND));
}

#[tokio::test(start_paused = true)]
async fn stop_on_stops_when_its_trigger_completes() {
    let shutdown = Shutdown::new();
    shutdown.stop_on(sleep(SECOND * 3));

    let start = Instant::now();
    timeout(SECOND * 10, shutdown.stopped()).await.unwrap();
    assert_eq!(start.elapsed(), SECOND * 3);
}

#[tokio::test(start_paused = true)]
async fn stop_on_drops_its_trigger_when_something_else_stops_first() {
    let shutdown = Shutdown::new();
    let (mut sender, trigger) = oneshot::channel::<()>();
    shutdown.stop_on(trigger);
    yield_now().await;

    let unfinished = shutdown.finish(SECOND).await;
    assert!(unfinished.is_empty(), "{unfinished:?}");
    timeout(SECOND, sender.closed()).await.unwrap();
}
