//! A stress test of `CpuPool`, on real threads.
//!
//! Many callers run jobs at once. Some jobs panic, and some callers are cancelled. The number of
//! running jobs must stay within the limit, and every remaining caller must get its own result or
//! panic. `STRESS_SECONDS=180` makes the run longer.

use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::{Duration, Instant};
use std::{env, thread};

use fork_join::{CpuPool, Limits};
use rayon::prelude::*;
use tokio::task::{JoinSet, yield_now};

use crate::without_hanging;

const MAX_JOBS: usize = 2;

/// How many jobs are running, and the highest that number has been.
#[derive(Default)]
struct Jobs {
    running: AtomicUsize,
    peak: AtomicUsize,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_operations_never_exceed_the_limit_or_hang() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);

    // One pool for all rounds, so that lost permits add up until a caller hangs.
    let pool = CpuPool::new(Limits { threads: 4, max_jobs: MAX_JOBS }).unwrap();
    let jobs = Arc::new(Jobs::default());
    while Instant::now() < end {
        let mut callers = JoinSet::new();
        for _ in 0..16 {
            callers.spawn(random_operation(pool.clone(), Arc::clone(&jobs)));
        }
        without_hanging(callers.join_all()).await;
        assert!(jobs.peak.load(SeqCst) <= MAX_JOBS);
    }
}

/// Sums some numbers on the pool. A quarter of the jobs panic, and half of the callers are aborted.
async fn random_operation(pool: CpuPool, jobs: Arc<Jobs>) {
    let count = fastrand::u64(0..100);
    let panics = fastrand::u8(0..4) == 0;
    let job = move || {
        let others = jobs.running.fetch_add(1, SeqCst);
        jobs.peak.fetch_max(others + 1, SeqCst);
        let sum: u64 = (0..=count).into_par_iter().sum();
        thread::yield_now();
        jobs.running.fetch_sub(1, SeqCst);
        if panics {
            // Unlike `panic!`, this prints nothing.
            resume_unwind(Box::new(count));
        }
        sum
    };

    let caller = tokio::spawn(async move { pool.run(job).await });
    if fastrand::bool() {
        yield_now().await;
        caller.abort();
    }
    match caller.await {
        Ok(sum) => assert_eq!(sum, count * (count + 1) / 2),
        Err(error) if error.is_cancelled() => {}
        Err(error) => assert_eq!(error.into_panic().downcast_ref(), Some(&count)),
    }
}
