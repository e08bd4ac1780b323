//! Random operations on real threads. `STRESS_SECONDS=180` makes the run longer.

use std::env;
use std::future::pending;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task::yield_now;
use tokio::time::timeout;

use super::finish;
use super::variant::Shutdown;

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
            assert_eq!(timeout(TIMEOUT, shutdown.panicked()).await.unwrap(), "panics");
        }
        assert_eq!(finish(&shutdown, TIMEOUT).await, 0);
        assert!(start.elapsed() < TIMEOUT, "a wakeup was lost");
        assert_eq!(Arc::strong_count(&alive), 1, "a task outlived `finish`");
    }
}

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

    if fastrand::u8(0..4) == 0 {
        task.abort();
    }
}
