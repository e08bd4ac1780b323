//! A stress test in which several threads submit jobs to pools of random sizes.
//!
//! Some jobs panic, and their handles are joined, awaited, cancelled or dropped at random. The test
//! runs for a tenth of a second. Set `STRESS_SECONDS=180` for a longer run.
//!
//! `main.rs` compiles this file once per variant and provides that variant as `super::variant`.

use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::{Duration, Instant};
use std::{env, thread};

use tokio_test::{block_on, task::spawn};

use super::variant::{Limits, Pool};
use crate::with_timeout;

const CALLERS: usize = 3;
const JOBS_PER_CALLER: usize = 50;

/// What the callers and their jobs have recorded during one round.
#[derive(Default)]
struct Counts {
    accepted: AtomicUsize,
    started: AtomicUsize,
    /// For each caller, the highest number among its jobs that have started.
    latest: [AtomicUsize; CALLERS],
    /// The number of jobs that started after a later job of the same caller.
    overtaken: AtomicUsize,
}

#[test]
fn random_operations_run_every_job_once_and_respect_the_limits() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);

    // Short rounds, because a lost wakeup only shows once the other threads have stopped.
    while Instant::now() < end {
        with_timeout(run_round);
    }
}

fn run_round() {
    let workers = fastrand::usize(1..=3);
    let capacity = fastrand::usize(1..=4);
    let pool = Pool::new(Limits { workers, capacity }).unwrap();
    let counts = Arc::new(Counts::default());

    thread::scope(|scope| {
        for caller in 0..CALLERS {
            let pool = &pool;
            let counts = &counts;
            scope.spawn(move || {
                for number in 0..JOBS_PER_CALLER {
                    submit_one(pool, counts, caller, number);

                    // A job that a worker has just taken may not have counted itself yet.
                    let accepted = counts.accepted.load(SeqCst);
                    let started = counts.started.load(SeqCst);
                    assert!(accepted <= started + capacity + workers);
                    assert!(pool.queued() <= capacity);
                }
            });
        }
    });

    drop(pool);
    assert_eq!(counts.started.load(SeqCst), counts.accepted.load(SeqCst));
    // With several workers, jobs leave the queue in order but may start in any order.
    if workers == 1 {
        assert_eq!(counts.overtaken.load(SeqCst), 0);
    }
}

/// Submits job `number` of `caller`, and does something random with its handle.
fn submit_one(pool: &Pool, counts: &Arc<Counts>, caller: usize, number: usize) {
    let panics = fastrand::u8(0..8) == 0;
    let shared = Arc::clone(counts);
    let job = move || {
        shared.started.fetch_add(1, SeqCst);
        let latest = shared.latest[caller].fetch_max(number, SeqCst);
        if latest > number {
            shared.overtaken.fetch_add(1, SeqCst);
        }
        if panics {
            resume_unwind(Box::new(()));
        }
        number
    };

    let handle = if fastrand::bool() { Ok(pool.submit(job)) } else { pool.try_submit(job) };
    let Ok(handle) = handle else { return };
    counts.accepted.fetch_add(1, SeqCst);

    let expected = if panics { None } else { Some(number) };
    match fastrand::u8(0..6) {
        0 => assert_eq!(handle.join().ok(), expected),
        1 => assert_eq!(block_on(handle).ok(), expected),
        2 => {
            let mut cancelled = spawn(handle);
            let _ = cancelled.poll();
        }
        _ => drop(handle),
    }
}
