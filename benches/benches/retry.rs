//! Compares the retry recipe with backon, for calls that succeed and for calls that need a retry.

use std::cell::Cell;
use std::future::{Ready, ready};
use std::time::{Duration, Instant};

#[cfg(feature = "competitors")]
use backon::{ExponentialBuilder, Retryable};
use benches::{Contender, Scenario, race_in_batches};
use criterion::Criterion;
use futures_util::FutureExt;
use futures_util::future::join_all;
use retry::{Next, Policy, Retry};
use tokio::runtime::Builder;

const TASKS: u64 = 1_000;
const MILLISECOND: Duration = Duration::from_millis(1);

const POLICY: Policy = Policy {
    max_retries: 4,
    initial_backoff: MILLISECOND,
    max_backoff: MILLISECOND,
    budget_percent: 400,
};

pub(crate) fn run(criterion: &mut Criterion) {
    succeeds(criterion);
    recovers(criterion);
}

/// `retry/succeeds` by threads: threads make calls that succeed immediately; backon has no budget
/// for them to share.
fn succeeds(criterion: &mut Criterion) {
    let retry = Retry::new(POLICY);
    let succeed = || ready(Ok(()));

    let mut scenario = Scenario::new(criterion, "retry/succeeds");
    for threads in [1, 2] {
        let contenders = vec![
            on_threads("retry", threads, || retry.run(succeed, classify).now_or_never()),
            #[cfg(feature = "competitors")]
            on_threads("backon", threads, || succeed.retry(backon_policy()).now_or_never()),
        ];
        scenario.compare(threads, contenders);
    }
}

/// `retry/recovers` by tasks: tasks on one thread make calls that fail once, back off for up to a
/// millisecond, and then succeed.
fn recovers(criterion: &mut Criterion) {
    let retry = Retry::new(POLICY);
    let contenders = vec![
        in_tasks("retry", async |service| retry.run(|| service.call(), classify).await),
        #[cfg(feature = "competitors")]
        in_tasks("backon", async |service| (|| service.call()).retry(backon_policy()).await),
    ];
    Scenario::new(criterion, "retry/recovers").compare(TASKS as usize, contenders);
}

#[cfg(feature = "competitors")]
fn backon_policy() -> ExponentialBuilder {
    ExponentialBuilder::default().with_min_delay(MILLISECOND / 2).with_jitter().with_max_times(4)
}

fn classify<T>(result: &Result<T, ()>) -> Next {
    if result.is_ok() { Next::Return } else { Next::Retry }
}

/// Times threads that repeat `call`, which must succeed without waiting.
fn on_threads<'a>(
    name: &'static str,
    threads: usize,
    call: impl Fn() -> Option<Result<(), ()>> + Sync + 'a,
) -> Contender<'a> {
    Contender::new(name, move |operations| {
        race_in_batches::<1_000>(threads, operations, |_| assert_eq!(call(), Some(Ok(()))))
    })
}

/// Times batches of concurrent calls, each to its own service.
fn in_tasks<'a>(
    name: &'static str,
    call: impl AsyncFn(&Service) -> Result<(), ()> + 'a,
) -> Contender<'a> {
    let runtime = Builder::new_current_thread().enable_time().build().unwrap();
    Contender::new(name, move |operations| {
        let batches = operations.div_ceil(TASKS);
        let start = Instant::now();
        runtime.block_on(async {
            for _ in 0..batches {
                let services: Vec<_> = (0..TASKS).map(|_| Service::default()).collect();
                let results = join_all(services.iter().map(|service| call(service))).await;
                assert!(results.iter().all(Result::is_ok));
            }
        });
        start.elapsed().mul_f64(operations as f64 / (batches * TASKS) as f64)
    })
}

/// A service whose first call fails.
#[derive(Default)]
struct Service {
    was_called: Cell<bool>,
}

impl Service {
    fn call(&self) -> Ready<Result<(), ()>> {
        let was_called = self.was_called.replace(true);
        ready(if was_called { Ok(()) } else { Err(()) })
    }
}
