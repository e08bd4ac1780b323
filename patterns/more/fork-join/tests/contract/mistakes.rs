//! Well-known mistakes with CPU-bound work. The last assertion of each test shows the damage.

use std::collections::HashSet;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Barrier, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use crossbeam_channel::bounded;
use fork_join::{CpuPool, Limits};
use rayon::prelude::*;
use tokio::task::{JoinSet, spawn_blocking, yield_now};
use tokio::time::interval;

use crate::without_hanging;

/// A task computes for 50 ms without reaching an `.await`.
///
/// A heartbeat that is due every millisecond shares its thread, and does not run once in that time.
/// Move the computation to a `CpuPool`.
#[tokio::test]
async fn computing_in_a_task_stalls_the_other_tasks() {
    let beats = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&beats);
    tokio::spawn(async move {
        let mut ticks = interval(Duration::from_millis(1));
        loop {
            ticks.tick().await;
            counter.fetch_add(1, SeqCst);
        }
    });
    yield_now().await;

    let beats_before = beats.load(SeqCst);
    let start = Instant::now();
    while start.elapsed() < Duration::from_millis(50) {
        std::hint::spin_loop();
    }

    assert_eq!(beats.load(SeqCst), beats_before);
}

/// Each of 100 requests starts its computation with `spawn_blocking`.
///
/// tokio starts a new thread whenever all are busy, up to 512. The jobs share a few cores, so all of
/// them finish late, and all hold their memory until then. Limit the number of jobs.
#[tokio::test]
async fn spawn_blocking_starts_a_thread_for_every_request() {
    const REQUESTS: usize = 100;

    // The barrier simulates a computation that lasts until the last request has arrived.
    let computation = Arc::new(Barrier::new(REQUESTS));
    let mut requests = JoinSet::new();
    for _ in 0..REQUESTS {
        let computation = Arc::clone(&computation);
        requests.spawn(spawn_blocking(move || {
            computation.wait();
            thread::current().id()
        }));
    }

    let threads = without_hanging(requests.join_all()).await;
    let threads: HashSet<_> = threads.into_iter().map(Result::unwrap).collect();

    assert_eq!(threads.len(), REQUESTS);
}

/// One half of a `join` waits on a channel for the other half.
///
/// `join` only runs its halves in parallel if a thread is idle. Here there is none, so the second
/// half cannot start before the first has returned. Return values instead of sending them.
#[tokio::test]
async fn waiting_on_a_channel_inside_rayon_deadlocks() {
    let pool = CpuPool::new(Limits { threads: 1, max_jobs: 1 }).unwrap();
    let job = || {
        let (sender, receiver) = bounded(1);
        // Without this timeout, it would wait forever.
        rayon::join(|| receiver.recv_timeout(Duration::from_millis(50)), || sender.send(7))
    };

    let (received, _) = without_hanging(pool.run(job)).await;

    assert!(received.unwrap_err().is_timeout());
}

/// A job holds a mutex while it calls rayon, and another piece of work needs the same mutex.
///
/// A thread that waits inside rayon runs other queued work in the meantime. Here it picks up the
/// second piece, on top of the stack that holds the guard. Unlock before you call rayon.
#[tokio::test]
async fn holding_a_lock_across_a_rayon_call_deadlocks() {
    let pool = CpuPool::new(Limits { threads: 1, max_jobs: 1 }).unwrap();
    let job = || {
        let cache = Mutex::new(());
        let mut would_block = false;
        rayon::scope(|outer| {
            let _guard = cache.lock().unwrap();
            rayon::scope(|inner| {
                inner.spawn(|_| ());
                // With `lock` instead of `try_lock`, the thread would wait for itself forever.
                outer.spawn(|_| would_block = cache.try_lock().is_err());
            });
        });
        would_block
    };

    let would_block = without_hanging(pool.run(job)).await;

    assert!(would_block);
}

/// A recursive sum splits its input until a single number is left.
///
/// It pays for one `join` per addition, and a `join` costs many times as much as an addition. Stop
/// splitting at a threshold, or use a parallel iterator, which chooses the size of its chunks.
#[tokio::test]
async fn splitting_down_to_single_items_forks_once_per_item() {
    fn sum(numbers: &[u64], forks: &AtomicUsize) -> u64 {
        if let [number] = numbers {
            return *number;
        }
        forks.fetch_add(1, SeqCst);
        let (left, right) = numbers.split_at(numbers.len() / 2);
        let (left, right) = rayon::join(|| sum(left, forks), || sum(right, forks));
        left + right
    }

    let pool = CpuPool::new(Limits { threads: 1, max_jobs: 1 }).unwrap();
    let job = || {
        let numbers = vec![1; 10_000];
        let chunks = numbers.par_iter().fold(|| 0, |sum, number| sum + number).count();
        assert!(chunks < 10, "a parallel iterator needs only a few chunks");

        let forks = AtomicUsize::new(0);
        sum(&numbers, &forks);
        forks.into_inner()
    };

    let forks = without_hanging(pool.run(job)).await;

    assert_eq!(forks, 9_999);
}
