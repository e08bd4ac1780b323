//! Additional guarantees of the fan-out variants that spawn worker tasks.
//!
//! `main.rs` compiles this file for `channel` and for `lock`, as `super::variant`. It also provides
//! `finish`, which awaits a future but fails if it hangs.

use std::future::pending;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::thread;
use std::time::{Duration, Instant};

use tokio::runtime::{Handle, Runtime};
use tokio::task::{self, coop::unconstrained};
use tokio_test::{assert_pending, task::spawn};

use super::variant::fan_out;
use crate::finish;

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
    finish(fan_out(vec![started; 2], 2, wait_for_the_other)).await;
}

#[tokio::test]
async fn there_are_no_more_worker_tasks_than_the_limit() {
    let count_tasks = async |_| Handle::current().metrics().num_alive_tasks();
    let counts = finish(fan_out(0..10, 2, count_tasks)).await;
    assert!(counts.iter().all(|&count| count <= 2), "{counts:?}");
}

#[tokio::test]
async fn starting_items_without_a_limit_lets_other_tasks_run() {
    const ITEMS: usize = 10_000;

    let mut items = 0..ITEMS;
    let mut future = spawn(fan_out(&mut items, usize::MAX, |_| pending::<()>()));
    assert_pending!(future.poll());

    drop(future);
    assert!(!items.is_empty(), "all items were started in one poll");
}

#[tokio::test]
async fn a_worker_that_always_finds_a_job_lets_other_tasks_run() {
    // Without a budget, the caller adds all jobs before the first worker starts.
    let results = fan_out(0..1_000, usize::MAX, async |_| task::id());
    let workers = finish(unconstrained(results)).await;
    assert!(workers.iter().any(|&worker| worker != workers[0]), "one worker ran every job");
}

#[test]
fn a_runtime_shutdown_does_not_leave_the_caller_hanging() {
    let runtime = Runtime::new().unwrap();
    let context = runtime.enter();
    let mut future = spawn(fan_out(0..4, 2, |_| pending::<()>()));
    assert_pending!(future.poll());

    drop(context);
    drop(runtime);

    assert!(future.is_woken());
    let poll = catch_unwind(AssertUnwindSafe(|| future.poll()));
    assert!(poll.is_err(), "`fan_out` panics, because it cannot return every result");
}
