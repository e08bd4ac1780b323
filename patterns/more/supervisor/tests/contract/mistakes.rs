//! Common mistakes in restarting tasks. Each test passes by showing the bug in its last assertion.
//!
//! The tests pause tokio's clock, which then jumps ahead whenever all tasks are waiting.

use std::future::pending;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use shutdown::Shutdown;
use supervisor::{Policy, Supervisor};
use tokio::sync::broadcast;
use tokio::time::{sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_mins(1);

/// A worker is spawned and never awaited, and one of its orders makes it panic.
///
/// The program keeps running, but the remaining orders are never processed. Supervise the worker.
#[tokio::test(start_paused = true)]
async fn an_unsupervised_task_dies_unnoticed() {
    let processed = Arc::new(AtomicU32::new(0));
    let counter = Arc::clone(&processed);
    tokio::spawn(async move {
        for order in ["good", "bad", "good", "good"] {
            assert_ne!(order, "bad");
            counter.fetch_add(1, SeqCst);
        }
    });

    sleep(MINUTE).await;
    assert_eq!(processed.load(SeqCst), 1, "two good orders are left over");
}

/// A client is restarted as soon as it fails.
///
/// The server that it calls is down, and gets hundreds of connections per second. Wait before each
/// restart, and longer every time.
#[tokio::test(start_paused = true)]
async fn restarting_at_once_floods_the_server() {
    async fn connect() -> Result<(), &'static str> {
        sleep(Duration::from_millis(1)).await;
        Err("connection refused")
    }

    let mut attempts = 0;
    let restart_forever = async {
        loop {
            attempts += 1;
            let _ = tokio::spawn(connect()).await;
        }
    };
    let _ = timeout(SECOND, restart_forever).await;

    assert!(attempts >= 500);
}

/// All runs share one mutex, and the first run panics while it holds the lock.
///
/// The mutex is poisoned, so every later run panics too. Create the state inside the closure, so
/// that each run starts afresh.
#[tokio::test(start_paused = true)]
async fn shared_state_stays_broken_after_a_restart() {
    fn count_run(runs: &Mutex<u32>) {
        let mut runs = runs.lock().unwrap();
        *runs += 1;
        assert!(*runs > 1, "only the first run has a bug");
    }

    let shutdown = Shutdown::new();
    let supervisor = Supervisor::new(&shutdown, |failure| println!("{failure}"));
    let policy = Policy { backoff: SECOND, max_restarts: 5, window: MINUTE };
    let state = Mutex::new(0);
    supervisor.spawn("worker", policy, move |_| {
        count_run(&state);
        pending::<()>()
    });

    sleep(MINUTE).await;
    assert!(shutdown.is_stopping(), "the supervisor has given up");
}

/// A log collector starts one task per pod, which reads that pod's stream until it ends.
///
/// The stream ends when the pod restarts, and the task ends with it, without any error. Everything
/// that the pod logs afterwards is missing. Reconnect, and keep looking for new pods.
#[tokio::test(start_paused = true)]
async fn a_stream_that_ends_is_never_reopened() {
    let mut pod = broadcast::Sender::new(10);
    let mut stream = pod.subscribe();
    let collector = tokio::spawn(async move {
        let mut lines = Vec::new();
        while let Ok(line) = stream.recv().await {
            lines.push(line);
        }
        lines
    });

    let _ = pod.send("before the restart");
    // The pod restarts. Dropping the old sender ends the stream.
    pod = broadcast::Sender::new(10);
    let _ = pod.send("after the restart");

    assert_eq!(collector.await.unwrap(), ["before the restart"]);
}
