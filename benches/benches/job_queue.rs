//! Compares the in-memory job queues with plain channels, which have no leases and no retries.

use std::time::{Duration, Instant};

use benches::{Contender, Scenario};
use criterion::Criterion;
use job_queue::{channel, lock};
use tokio::runtime::Runtime;
#[cfg(feature = "competitors")]
use tokio::sync::mpsc;

const CAPACITY: usize = 1_000;

pub(crate) fn run(criterion: &mut Criterion) {
    jobs(criterion);
}

/// Times a spawned producer and a worker that takes `jobs` jobs, each of which is the number 1.
async fn measure(
    jobs: u64,
    produce: impl Future<Output = ()> + Send + 'static,
    mut take: impl AsyncFnMut() -> u64,
) -> Duration {
    let start = Instant::now();
    let producer = tokio::spawn(produce);

    let mut sum = 0;
    for _ in 0..jobs {
        sum += take().await;
    }
    assert_eq!(sum, jobs);

    producer.await.expect("the producer does not panic");
    start.elapsed()
}

/// The variants have the same API but no common trait.
macro_rules! measure_variant {
    ($variant:ident, $jobs:ident) => {
        async move {
            use $variant::{JobQueue, Policy, Priority};

            let retry_delay = Duration::from_secs(1);
            let queue = JobQueue::new(Policy { capacity: CAPACITY, max_attempts: 3, retry_delay });
            let producer = queue.clone();
            let produce = async move {
                let priorities = [Priority::High, Priority::Normal, Priority::Low];
                for job in 0..$jobs {
                    producer.push(priorities[job as usize % 3], 1).await;
                }
            };
            let take = async move || {
                let job = queue.next().await;
                let number = *job;
                job.done();
                number
            };
            measure($jobs, produce, take).await
        }
    };
}

#[cfg(feature = "competitors")]
async fn measure_plain_channels(jobs: u64) -> Duration {
    let (high, mut high_jobs) = mpsc::channel(CAPACITY);
    let (normal, mut normal_jobs) = mpsc::channel(CAPACITY);
    let (low, mut low_jobs) = mpsc::channel(CAPACITY);

    let produce = async move {
        let senders = [high, normal, low];
        for job in 0..jobs {
            senders[job as usize % 3].send(1).await.expect("the worker takes every job");
        }
    };
    let take = async move || {
        tokio::select! {
            biased;
            Some(job) = high_jobs.recv() => job,
            Some(job) = normal_jobs.recv() => job,
            Some(job) = low_jobs.recv() => job,
            else => 0,
        }
    };
    measure(jobs, produce, take).await
}

/// Runs the worker as a task. Outside the runtime, each of its calls would wake another thread.
fn in_task(runtime: &Runtime, run: impl Future<Output = Duration> + Send + 'static) -> Duration {
    runtime.block_on(runtime.spawn(run)).expect("the worker does not panic")
}

/// `job-queue/jobs` by tasks: one task pushes jobs of three priorities, and another finishes them.
fn jobs(criterion: &mut Criterion) {
    let runtime = Runtime::new().expect("the runtime starts");
    let contenders = vec![
        Contender::new("lock", |jobs| in_task(&runtime, measure_variant!(lock, jobs))),
        Contender::new("channel", |jobs| in_task(&runtime, measure_variant!(channel, jobs))),
        #[cfg(feature = "competitors")]
        Contender::new("tokio-mpsc", |jobs| in_task(&runtime, measure_plain_channels(jobs))),
    ];

    let mut scenario = Scenario::new(criterion, "job-queue/jobs");
    scenario.compare(1, contenders);
}
