//! A stress test in which tasks on real threads randomly read and write two versioned rows.
//!
//! Reads go through a `SingleFlight` and are sometimes cancelled, and every write calls `forget`.
//! Executions for one row must never overlap, and a read must never miss a write that finished
//! before it began. The test runs for a tenth of a second. Set `STRESS_SECONDS=180` for a longer
//! run.

use std::env;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::{Duration, Instant};

use single_flight::SingleFlight;
use tokio::sync::Mutex;
use tokio::task::{JoinSet, yield_now};
use tokio::time::timeout;

const TASKS: usize = 6;
const OPERATIONS_PER_TASK: usize = 50;

/// The data behind one key.
#[derive(Default)]
struct Row {
    version: AtomicU64,
    /// The highest version after which `forget` has returned.
    announced: AtomicU64,
    /// Held during an execution, so that an overlapping one fails to lock it.
    executing: Mutex<()>,
}

#[derive(Clone)]
struct Reading {
    row: usize,
    version: u64,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn random_operations_never_overlap_executions_or_return_a_forgotten_result() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);

    // Short rounds, because a lost wakeup only shows once the other tasks have stopped.
    while Instant::now() < end {
        let group = SingleFlight::new();
        let rows = Arc::new([Row::default(), Row::default()]);
        let mut tasks = JoinSet::new();
        for _ in 0..TASKS {
            tasks.spawn(run_operations(group.clone(), Arc::clone(&rows)));
        }
        timeout(Duration::from_mins(1), tasks.join_all()).await.expect("a task hangs");
    }
}

async fn run_operations(group: SingleFlight<usize, Reading>, rows: Arc<[Row; 2]>) {
    for _ in 0..OPERATIONS_PER_TASK {
        let index = fastrand::usize(..rows.len());
        let row = &rows[index];

        let is_write = fastrand::u8(..4) == 0;
        if is_write {
            let version = row.version.fetch_add(1, SeqCst) + 1;
            group.forget(&index);
            row.announced.fetch_max(version, SeqCst);
            continue;
        }

        let oldest_allowed = row.announced.load(SeqCst);
        let read = || async move {
            let _executing = row.executing.try_lock().expect("two executions overlap");
            let version = row.version.load(SeqCst);
            yield_a_few_times().await;
            Reading { row: index, version }
        };

        let may_cancel = fastrand::bool();
        tokio::select! {
            reading = group.run(index, read) => {
                assert_eq!(reading.row, index);
                assert!(reading.version >= oldest_allowed);
            }
            () = yield_a_few_times(), if may_cancel => {}
        }
    }
}

async fn yield_a_few_times() {
    for _ in 0..fastrand::u8(..3) {
        yield_now().await;
    }
}
