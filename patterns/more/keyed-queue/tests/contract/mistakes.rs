//! Well-known wrong ways to run jobs in order per key.
//!
//! Each test builds one design and asserts the damage that it does. The clock is paused, so the
//! measured delays are exact.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::{Mutex, Semaphore, mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

const WORKERS: usize = 4;
const SLOW: Duration = Duration::from_secs(10);

/// Keys 0 and 4 hash to the same worker, and key 0 has a slow job.
///
/// The job of key 4 waits for it although three workers are idle. Let any worker run any key.
#[tokio::test(start_paused = true)]
async fn hashing_keys_onto_workers_lets_a_slow_key_block_its_neighbors() {
    struct Job {
        duration: Duration,
        done: oneshot::Sender<()>,
    }

    let mut workers = Vec::new();
    for _ in 0..WORKERS {
        let (sender, mut jobs) = mpsc::channel::<Job>(10);
        workers.push(sender);
        tokio::spawn(async move {
            while let Some(Job { duration, done }) = jobs.recv().await {
                sleep(duration).await;
                let _ = done.send(());
            }
        });
    }

    let push = |key: usize, duration| {
        let (done, finished) = oneshot::channel();
        // The bug: the key decides which worker runs the job.
        workers[key % WORKERS].try_send(Job { duration, done }).unwrap();
        finished
    };

    let start = Instant::now();
    let _slow = push(0, SLOW);
    push(4, Duration::ZERO).await.unwrap();
    assert_eq!(start.elapsed(), SLOW);
}

/// Key 0 has as many slow jobs as there are workers. One runs, and the others wait for its lock.
///
/// They occupy their workers while they wait, so the job of key 1 cannot start. Give a job a worker
/// only when its key is free.
#[tokio::test(start_paused = true)]
async fn locking_the_key_in_the_worker_lets_one_key_occupy_all_workers() {
    let workers = Arc::new(Semaphore::new(WORKERS));
    let locks = Arc::new([Mutex::new(()), Mutex::new(())]);
    let mut tasks = JoinSet::new();
    let start = Instant::now();

    let mut jobs = vec![(0, SLOW); WORKERS];
    jobs.push((1, Duration::ZERO));
    for (key, duration) in jobs {
        // The bug: the worker is taken before the key's lock.
        let worker = Arc::clone(&workers).acquire_owned().await.unwrap();
        let locks = Arc::clone(&locks);
        tasks.spawn(async move {
            let _key = locks[key].lock().await;
            sleep(duration).await;
            drop(worker);
            (key, start.elapsed())
        });
    }

    // The job of key 1 takes no time, but it ends only when the first slow job does.
    let finished = tasks.join_all().await;
    assert!(finished.contains(&(1, SLOW)), "{finished:?}");
}

/// The first job of a key spawns a task, which runs until its channel is closed.
///
/// The map keeps every sender, so no channel is ever closed. Remove a key with its last job.
#[tokio::test(start_paused = true)]
async fn a_task_per_key_stays_after_its_last_job() {
    let mut senders = HashMap::new();
    for key in 0..1_000 {
        let sender = senders.entry(key).or_insert_with(|| {
            let (sender, mut jobs) = mpsc::channel(10);
            tokio::spawn(async move {
                while let Some(duration) = jobs.recv().await {
                    sleep(duration).await;
                }
            });
            sender
        });
        sender.send(Duration::from_millis(1)).await.unwrap();
    }

    sleep(Duration::from_hours(24)).await;
    assert_eq!(Handle::current().metrics().num_alive_tasks(), 1_000);
}
