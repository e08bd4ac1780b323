//! Compares the fork-join pool with sequential code, scoped threads, the worker pool and
//! `spawn_blocking`.

use std::hint::black_box;
use std::ops::Range;
use std::sync::LazyLock;
use std::thread;
use std::time::{Duration, Instant};

use benches::{Contender, Scenario};
use criterion::Criterion;
use fork_join::{CpuPool, Limits};
use rayon::prelude::*;
use tokio::runtime::{Builder, Runtime};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::timeout;

/// Each request of the heartbeat scenario counts the primes below this number.
const REQUEST_LIMIT: u32 = 30_000;
const PRIMES_PER_REQUEST: usize = 3245;

pub(crate) fn run(criterion: &mut Criterion) {
    primes(criterion);
    chunks(criterion);
    heartbeat(criterion);
}

/// `fork-join/primes` by numbers: one operation counts the primes in a range, where larger numbers
/// take longer; scoped threads and the worker pool get one equal part per core.
fn primes(criterion: &mut Criterion) {
    let cpu_pool = CpuPool::new(Limits { threads: cores(), max_jobs: 1 }).unwrap();
    let limits = worker_pool::Limits { workers: cores(), capacity: cores() };
    let worker_pool = worker_pool::Pool::new(limits).unwrap();
    let mut scenario = Scenario::new(criterion, "fork-join/primes");
    for end in [100, 100_000] {
        let expected = count_primes(0..end) as u64;
        let contenders = vec![
            repeat("cpu_pool", expected, async || {
                let job =
                    move || (0..end).into_par_iter().filter(|&number| is_prime(number)).count();
                cpu_pool.run(job).await as u64
            }),
            repeat("sequential", expected, async || count_primes(0..black_box(end)) as u64),
            repeat("thread::scope", expected, async || {
                thread::scope(|scope| {
                    let start = |part| scope.spawn(move || count_primes(part));
                    let threads: Vec<_> = parts(end).map(start).collect();
                    threads.into_iter().map(|thread| thread.join().unwrap() as u64).sum()
                })
            }),
            repeat("worker-pool", expected, async || {
                let start = |part| worker_pool.submit(move || count_primes(part));
                let jobs: Vec<_> = parts(end).map(start).collect();
                jobs.into_iter().map(|job| job.join().unwrap() as u64).sum()
            }),
        ];
        scenario.compare(end as usize, contenders);
    }
}

/// `fork-join/chunks` by items: one operation sums a million numbers with `rayon::join`, and splits
/// them down to chunks of this size.
fn chunks(criterion: &mut Criterion) {
    const COUNT: u64 = 1 << 20;

    fn sum(numbers: &[u64], chunk: usize) -> u64 {
        if numbers.len() <= chunk {
            return numbers.iter().sum();
        }
        let (left, right) = numbers.split_at(numbers.len() / 2);
        let (left, right) = rayon::join(|| sum(left, chunk), || sum(right, chunk));
        left + right
    }

    let pool = CpuPool::new(Limits { threads: cores(), max_jobs: 1 }).unwrap();
    let numbers: &[u64] = vec![1; COUNT as usize].leak();
    let mut scenario = Scenario::new(criterion, "fork-join/chunks");
    for chunk in [1, 16_384] {
        let contenders = vec![
            repeat("cpu_pool", COUNT, async || pool.run(move || sum(numbers, chunk)).await),
            repeat("sequential", COUNT, async || black_box(numbers).iter().sum()),
        ];
        scenario.compare(chunk, contenders);
    }
}

/// `fork-join/heartbeat` by requests: the time is the longest gap between the beats of a 1 ms
/// heartbeat, while a burst of requests on the same runtime thread count primes.
fn heartbeat(criterion: &mut Criterion) {
    let job = || count_primes(0..black_box(REQUEST_LIMIT));
    let pool = CpuPool::new(Limits { threads: cores(), max_jobs: cores() }).unwrap();
    let mut scenario = Scenario::new(criterion, "fork-join/heartbeat");
    for requests in [4, 32] {
        let pool = pool.clone();
        let contenders = vec![
            longest_gap("cpu_pool", requests, move || {
                let pool = pool.clone();
                async move { pool.run(job).await }
            }),
            longest_gap("in the task", requests, move || async move { job() }),
            longest_gap("spawn_blocking", requests, move || async move {
                spawn_blocking(job).await.unwrap()
            }),
        ];
        scenario.compare(requests, contenders);
    }
}

/// Times repeated calls of `compute`, and checks their sum against the `expected` result.
fn repeat<'a>(
    name: &'static str,
    expected: u64,
    compute: impl AsyncFn() -> u64 + 'a,
) -> Contender<'a> {
    let runtime = runtime();
    Contender::new(name, move |operations| {
        runtime.block_on(async {
            let mut total = 0;
            let start = Instant::now();
            for _ in 0..operations {
                total += compute().await;
            }
            let elapsed = start.elapsed();

            assert_eq!(total, expected * operations);
            elapsed
        })
    })
}

/// One operation is one burst of requests, and its time is the heartbeat's longest gap.
fn longest_gap<F: Future<Output = usize> + Send + 'static>(
    name: &'static str,
    requests: usize,
    request: impl Fn() -> F + 'static,
) -> Contender<'static> {
    let runtime = runtime();
    let burst = async move || {
        let tasks: JoinSet<_> = (0..requests).map(|_| request()).collect();
        let mut finished = Box::pin(tasks.join_all());
        let mut longest = Duration::ZERO;
        loop {
            let last_beat = Instant::now();
            let counts = timeout(Duration::from_millis(1), &mut finished).await;
            longest = longest.max(last_beat.elapsed());
            if let Ok(counts) = counts {
                assert_eq!(counts, vec![PRIMES_PER_REQUEST; requests]);
                return longest;
            }
        }
    };
    Contender::new(name, move |operations| (0..operations).map(|_| runtime.block_on(burst())).sum())
}

fn is_prime(number: u32) -> bool {
    number >= 2 && (2..=number.isqrt()).all(|divisor| !number.is_multiple_of(divisor))
}

fn count_primes(numbers: Range<u32>) -> usize {
    numbers.filter(|&number| is_prime(number)).count()
}

/// Splits `0..end` into one range per core.
fn parts(end: u32) -> impl Iterator<Item = Range<u32>> {
    let count = cores() as u32;
    (0..count).map(move |part| end * part / count..end * (part + 1) / count)
}

/// Asking the operating system takes microseconds, so the answer is kept.
fn cores() -> usize {
    static CORES: LazyLock<usize> =
        LazyLock::new(|| thread::available_parallelism().unwrap().get());
    *CORES
}

fn runtime() -> Runtime {
    Builder::new_current_thread().enable_time().build().expect("no I/O driver is started")
}
