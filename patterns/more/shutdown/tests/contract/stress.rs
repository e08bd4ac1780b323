//! A stress test in which tasks on real threads randomly stop, wait, spawn, panic and are aborted.
//!
//! Whatever they do, `finish` must return before its timeout, and only after every task has ended.
//! The test runs for a tenth of a second. Set `STRESS_SECONDS=180` for a longer run.

use std::env;
use std::future::pending;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::time::{Duration, Instant};

use shutdown::Shutdown;
use tokio::task::yield_now;
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_mins(1);

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn random_operations_never_lose_a_task_or_a_wakeup() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);

    while Instant::now() < end {
        let shutdown = Shutdown::new();
        // Every task owns a clone of this, so its count shows whether a task is still alive.
        let alive = Arc::new(());
        for _ in 0..fastrand::usize(1..10) {
            spawn_random_task(&shutdown, Arc::clone(&alive));
        }

        let start = Instant::now();
        if fastrand::bool() {
            // Unlike `panic!`, `resume_unwind` prints nothing.
            shutdown.spawn("panics", async { resume_unwind(Box::new(())) });
            let name = timeout(TIMEOUT, shutdown.panicked()).await.unwrap();
            assert_eq!(name, "panics");
        }

        let unfinished = shutdown.finish(TIMEOUT).await;
        assert!(unfinished.is_empty(), "{unfinished:?}");
        assert!(start.elapsed() < TIMEOUT, "a wakeup was lost");
        assert_eq!(Arc::strong_count(&alive), 1, "a task outlived `finish`");
    }
}

/// Spawns a task that yields a few times and then takes one random action. It owns `alive` until
/// its output is dropped.
fn spawn_random_task(shutdown: &Shutdown, alive: Arc<()>) {
    let clone = shutdown.clone();
    let task = shutdown.spawn("random", async move {
        for _ in 0..fastrand::usize(0..3) {
            clone.run(yield_now()).await;
        }
        match fastrand::u8(0..5) {
            0 => clone.stop(),
            1 => clone.stopped().await,
            2 => assert_eq!(clone.run(pending::<()>()).await, None),
            3 => spawn_random_task(&clone, Arc::clone(&alive)),
            _ => {}
        }
        alive
    });

    let should_abort = fastrand::u8(0..4) == 0;
    if should_abort {
        task.abort();
    }
}
