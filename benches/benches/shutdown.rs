//! Compares the shutdown's variants with tokio-util's `CancellationToken` and `TaskTracker`.

use std::hint::black_box;
use std::time::Instant;

use benches::{Contender, Scenario, race_in_batches};
use criterion::Criterion;
use shutdown::{channel, lock};
use tokio::runtime::Builder;
use tokio::task::yield_now;
#[cfg(feature = "competitors")]
use tokio_util::{sync::CancellationToken, task::TaskTracker};

pub(crate) fn run(criterion: &mut Criterion) {
    check(criterion);
    run_until_stopped(criterion);
    spawn(criterion);
}

/// `shutdown/check` by threads: threads check whether it is time to stop, and it is not.
fn check(criterion: &mut Criterion) {
    let lock = lock::Shutdown::new();
    let channel = channel::Shutdown::new();
    #[cfg(feature = "competitors")]
    let token = CancellationToken::new();

    let mut scenario = Scenario::new(criterion, "shutdown/check");
    for threads in [1, 2] {
        let contenders = vec![
            on_threads("lock", threads, || lock.is_stopping()),
            on_threads("channel", threads, || channel.is_stopping()),
            #[cfg(feature = "competitors")]
            on_threads("tokio-util", threads, || token.is_cancelled()),
        ];
        scenario.compare(threads, contenders);
    }
}

/// Times `is_stopping` while several threads call it in a loop.
fn on_threads<'a>(
    name: &'static str,
    threads: usize,
    is_stopping: impl Fn() -> bool + Sync + 'a,
) -> Contender<'a> {
    Contender::new(name, move |operations| {
        race_in_batches::<1_000>(threads, operations, |_| assert!(!black_box(is_stopping())))
    })
}

/// `shutdown/run` by tasks: a task yields once while it also waits for the stop signal.
fn run_until_stopped(criterion: &mut Criterion) {
    let lock = lock::Shutdown::new();
    let channel = channel::Shutdown::new();
    #[cfg(feature = "competitors")]
    let token = CancellationToken::new();

    let contenders = vec![
        in_one_task("lock", async || lock.run(yield_now()).await),
        in_one_task("channel", async || channel.run(yield_now()).await),
        #[cfg(feature = "competitors")]
        in_one_task("tokio-util", async || token.run_until_cancelled(yield_now()).await),
    ];
    Scenario::new(criterion, "shutdown/run").compare(1, contenders);
}

/// `shutdown/spawn` by tasks: an empty tracked task is spawned and awaited.
fn spawn(criterion: &mut Criterion) {
    let lock = lock::Shutdown::new();
    let channel = channel::Shutdown::new();
    #[cfg(feature = "competitors")]
    let tracker = TaskTracker::new();

    let contenders = vec![
        in_one_task("lock", async || lock.spawn("task", async {}).await.ok()),
        in_one_task("channel", async || channel.spawn("task", async {}).await.ok()),
        #[cfg(feature = "competitors")]
        in_one_task("tokio-util", async || tracker.spawn(async {}).await.ok()),
    ];
    Scenario::new(criterion, "shutdown/spawn").compare(1, contenders);
}

/// Times `operation` while one task awaits it in a loop.
fn in_one_task<'a>(
    name: &'static str,
    operation: impl AsyncFn() -> Option<()> + 'a,
) -> Contender<'a> {
    let runtime = Builder::new_current_thread().build().expect("failed to build a runtime");
    Contender::new(name, move |operations| {
        runtime.block_on(async {
            let start = Instant::now();
            for _ in 0..operations {
                operation().await.expect("nothing is cancelled");
            }
            start.elapsed()
        })
    })
}
