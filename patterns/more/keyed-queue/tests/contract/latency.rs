//! Measures how much a slow key and a flooded key delay the other keys of a keyed queue.
//!
//! The same seeded workload runs with and without those two keys. The clock is paused, so the
//! latencies do not depend on the machine.

use std::time::Duration;

use keyed_queue::{KeyedQueue, Limits, PushError};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

const WORKERS: usize = 32;
const NORMAL_KEYS: u32 = 1_000;
const NORMAL_JOBS: usize = 3_000;

#[derive(Clone, Copy, PartialEq)]
enum Workload {
    NormalKeysOnly,
    WithSlowAndFloodedKey,
}

#[derive(Clone, PartialEq, Eq, Hash)]
enum Key {
    Normal(u32),
    Slow,
    Flooded,
}

struct Work {
    duration: Duration,
    pushed: Instant,
}

#[tokio::test(start_paused = true)]
async fn a_slow_and_a_flooded_key_hardly_delay_a_thousand_others() {
    let hour = Duration::from_hours(1);
    let alone = timeout(hour, p99_of_normal_keys(Workload::NormalKeysOnly)).await.unwrap();
    let disturbed =
        timeout(hour, p99_of_normal_keys(Workload::WithSlowAndFloodedKey)).await.unwrap();

    println!("p99: {alone:?} alone, {disturbed:?} next to a slow and a flooded key");
    assert!(disturbed < alone.mul_f64(1.2));
}

/// Returns the 99th percentile of the time from pushing a job to finishing it.
///
/// On average two normal jobs arrive per millisecond and take 10 ms, which keeps 20 workers busy.
async fn p99_of_normal_keys(workload: Workload) -> Duration {
    let with_bad_keys = workload == Workload::WithSlowAndFloodedKey;
    let queue = KeyedQueue::new(Limits::default());
    let mut workers = JoinSet::new();
    for _ in 0..WORKERS {
        workers.spawn(run_worker(queue.clone()));
    }
    let push = async |key, milliseconds| {
        let work = Work { duration: Duration::from_millis(milliseconds), pushed: Instant::now() };
        queue.push(key, work).await
    };

    let mut random = fastrand::Rng::with_seed(1);
    let mut rejected = 0;
    for _ in 0..NORMAL_JOBS {
        let key = Key::Normal(random.u32(..NORMAL_KEYS));
        push(key, random.u64(5..=15)).await.unwrap();
        if with_bad_keys {
            for result in [push(Key::Slow, 5_000).await, push(Key::Flooded, 10).await] {
                if let Err(PushError::KeyFull(_)) = result {
                    rejected += 1;
                }
            }
        }
        if random.bool() {
            sleep(Duration::from_millis(1)).await;
        }
    }
    queue.close();
    assert_eq!(rejected > 0, with_bad_keys, "only the bad keys should reach their limit");

    let mut latencies = workers.join_all().await.concat();
    assert_eq!(latencies.len(), NORMAL_JOBS);
    latencies.sort();
    latencies[NORMAL_JOBS * 99 / 100]
}

/// Runs jobs until the queue is drained, and returns the latencies of those with a normal key.
async fn run_worker(queue: KeyedQueue<Key, Work>) -> Vec<Duration> {
    let mut latencies = Vec::new();
    while let Some(job) = queue.next().await {
        sleep(job.duration).await;
        if matches!(job.key(), Key::Normal(_)) {
            latencies.push(job.pushed.elapsed());
        }
    }
    latencies
}
