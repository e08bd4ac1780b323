//! Compares the semaphore's variants with tokio and async-lock.

#[cfg(feature = "competitors")]
use std::sync::Arc;
use std::time::{Duration, Instant};

use benches::{Contender, Scenario, race};
use criterion::Criterion;
use futures_util::FutureExt;
use semaphore::{channel, lock};
use tokio::runtime::{Builder, Runtime};
use tokio::task::{LocalSet, yield_now};

const TASKS: u64 = 64;
const THREADS: usize = 4;

/// The number of permits in the scenarios with tasks.
const PERMITS: usize = 4;

pub(crate) fn run(criterion: &mut Criterion) {
    free(criterion);
    tasks(criterion);
    threads(criterion);
}

/// `semaphore/free` by tasks: one task acquires an available permit and releases it.
fn free(criterion: &mut Criterion) {
    let lock = lock::Semaphore::new(PERMITS);
    let channel = channel::Semaphore::new(PERMITS);
    #[cfg(feature = "competitors")]
    let tokio = Arc::new(tokio::sync::Semaphore::new(PERMITS));
    #[cfg(feature = "competitors")]
    let async_lock = Arc::new(async_lock::Semaphore::new(PERMITS));
    let contenders = vec![
        one_task("lock", async || lock.acquire().await),
        one_task("channel", async || channel.acquire().await),
        #[cfg(feature = "competitors")]
        one_task("tokio", async || Arc::clone(&tokio).acquire_owned().await.unwrap()),
        #[cfg(feature = "competitors")]
        one_task("async-lock", async || async_lock.acquire_arc().await),
    ];
    Scenario::new(criterion, "semaphore/free").compare(1, contenders);
}

/// `semaphore/tasks` by tasks: tasks on one thread share four permits and yield while they hold
/// one; async-lock is not fair.
fn tasks(criterion: &mut Criterion) {
    let lock = lock::Semaphore::new(PERMITS);
    let channel = channel::Semaphore::new(PERMITS);
    #[cfg(feature = "competitors")]
    let tokio = Arc::new(tokio::sync::Semaphore::new(PERMITS));
    #[cfg(feature = "competitors")]
    let async_lock = Arc::new(async_lock::Semaphore::new(PERMITS));
    let contenders = vec![
        many_tasks("lock", async move || lock.acquire().await),
        many_tasks("channel", async move || channel.acquire().await),
        #[cfg(feature = "competitors")]
        many_tasks("tokio", async move || Arc::clone(&tokio).acquire_owned().await.unwrap()),
        #[cfg(feature = "competitors")]
        many_tasks("async-lock", async move || async_lock.acquire_arc().await),
    ];
    Scenario::new(criterion, "semaphore/tasks").compare(TASKS as usize, contenders);
}

/// `semaphore/threads` by threads: threads compete for one permit; async-lock is not fair.
fn threads(criterion: &mut Criterion) {
    let lock = lock::Semaphore::new(1);
    let channel = channel::Semaphore::new(1);
    #[cfg(feature = "competitors")]
    let tokio = tokio::sync::Semaphore::new(1);
    #[cfg(feature = "competitors")]
    let async_lock = async_lock::Semaphore::new(1);
    #[cfg(feature = "competitors")]
    let runtime = runtime();
    let contenders = vec![
        many_threads("lock", || lock.acquire_blocking()),
        many_threads("channel", || channel.acquire_blocking()),
        #[cfg(feature = "competitors")]
        many_threads("tokio", || runtime.handle().block_on(tokio.acquire())),
        #[cfg(feature = "competitors")]
        many_threads("async-lock", || async_lock.acquire_blocking()),
    ];
    Scenario::new(criterion, "semaphore/threads").compare(THREADS, contenders);
}

fn runtime() -> Runtime {
    Builder::new_current_thread().build().expect("no I/O driver is started")
}

/// Times one task that acquires a permit and releases it at once.
fn one_task<'a, P>(name: &'static str, acquire: impl AsyncFn() -> P + 'a) -> Contender<'a> {
    Contender::new(name, move |operations| {
        runtime().block_on(async {
            let start = Instant::now();
            for _ in 0..operations {
                drop(acquire().await);
            }
            start.elapsed()
        })
    })
}

/// Times [`TASKS`] tasks that yield while they hold a permit, so that the others have to wait.
fn many_tasks<'a, P: 'static>(
    name: &'static str,
    acquire: impl AsyncFn() -> P + Clone + 'static,
) -> Contender<'a> {
    // A semaphore that did not enforce its limit would win unfairly.
    let permits = [(); PERMITS].map(|()| acquire().now_or_never().expect("four are free"));
    assert!(acquire().now_or_never().is_none(), "{name} admits a fifth caller");
    drop(permits);

    Contender::new(name, move |operations| {
        let tasks = LocalSet::new();
        let share = operations.div_ceil(TASKS);
        for _ in 0..TASKS {
            let acquire = acquire.clone();
            tasks.spawn_local(async move {
                for _ in 0..share {
                    let permit = acquire().await;
                    yield_now().await;
                    drop(permit);
                }
            });
        }
        let start = Instant::now();
        runtime().block_on(tasks);
        start.elapsed().mul_f64(operations as f64 / (share * TASKS) as f64)
    })
}

/// Times [`THREADS`] threads that each acquire a permit and release it at once.
fn many_threads<'a, P>(name: &'static str, acquire: impl Fn() -> P + Sync + 'a) -> Contender<'a> {
    Contender::new(name, move |operations| {
        // Long enough for the threads to contend, however few operations criterion asks for.
        let limit = Duration::from_micros(100 * operations.min(250));
        let run = race(THREADS, limit, |caller| {
            while caller.next_call() {
                drop(acquire());
            }
        });
        run.time_of(operations)
    })
}
