//! Tests that the async methods of `Shutdown` are cancel safe.
//!
//! `holds` reruns a test once for every point at which a future wrapped in `cancel_anywhere` can be
//! dropped. The wrapper returns `None` in a run that cancels its future.

use std::panic::resume_unwind;
use std::time::Duration;

use cancel_anywhere::{cancel_anywhere, holds};
use shutdown::Shutdown;
use tokio::sync::mpsc;
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_cancelled_stopped_does_not_miss_the_signal() {
    holds(async || {
        let shutdown = Shutdown::new();
        let other_waiter = tokio::spawn(shutdown.stopped());
        let shared = shutdown.clone();
        tokio::spawn(async move { shared.stop() });

        // Retry after every cancellation. If the signal were lost, this would hang.
        while cancel_anywhere(shutdown.stopped()).await.is_none() {}
        assert!(shutdown.is_stopping());
        other_waiter.await.unwrap();
    });
}

#[test]
fn a_cancelled_run_loses_no_output_of_cancel_safe_work() {
    holds(async || {
        let shutdown = Shutdown::new();
        let (sender, mut receiver) = mpsc::channel(1);
        tokio::spawn(async move { sender.send(7).await });

        let mut result = None;
        while result.is_none() {
            result = cancel_anywhere(shutdown.run(receiver.recv())).await;
        }
        let output = result.unwrap().expect("the shutdown has not begun");
        assert_eq!(output, Some(7));
    });
}

#[test]
fn a_cancelled_panicked_does_not_miss_the_panic() {
    holds(async || {
        let shutdown = Shutdown::new();
        // This unwinds like `panic!`, which the checker would take for a failure of the test.
        shutdown.spawn("worker", async { resume_unwind(Box::new(())) });

        let mut name = None;
        while name.is_none() {
            name = cancel_anywhere(shutdown.panicked()).await;
        }
        assert_eq!(name.unwrap(), "worker");
    });
}

#[test]
fn a_cancelled_finish_only_ends_the_wait() {
    holds(async || {
        let shutdown = Shutdown::new();
        let stopped = shutdown.stopped();
        let task = shutdown.spawn("slow", async {
            stopped.await;
            sleep(SECOND).await;
        });

        let mut was_polled = false;
        cancel_anywhere(async {
            was_polled = true;
            shutdown.finish(SECOND * 60).await
        })
        .await;
        assert_eq!(shutdown.is_stopping(), was_polled, "the first poll sends the stop signal");

        let unfinished = shutdown.finish(SECOND * 60).await;
        assert!(unfinished.is_empty(), "{unfinished:?}");
        task.await.expect("the task is not aborted");
    });
}
