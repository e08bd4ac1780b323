//! A stress test of the retry budget on real threads.
//!
//! Several tasks share one `Retry`. Their operations fail at random, and some calls time out or are
//! cancelled. Together they must make no more retries than the budget pays for.
//!
//! It repeats short rounds for 0.1 seconds. Set `STRESS_SECONDS` for a longer run.

use std::env;
use std::future::ready;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use retry::{Next, Policy, Retry};
use tokio::task::JoinSet;
use tokio::time::timeout;

const TASKS: u64 = 4;
const CALLS_PER_TASK: u64 = 100;

/// What `POLICY` earns in 1,000 attempts, which is what a budget starts with.
const INITIAL_BUDGET: u64 = 10;

/// Every 100 attempts earn one retry.
const POLICY: Policy = Policy {
    max_retries: 3,
    initial_backoff: Duration::ZERO,
    max_backoff: Duration::from_secs(1),
    budget_percent: 1,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn random_operations_never_overdraw_the_budget() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);

    while Instant::now() < end {
        let start = Instant::now();
        let retry = Retry::new(POLICY);
        let tasks: JoinSet<_> = (0..TASKS).map(|_| run_operations(retry.clone())).collect();
        let counts = timeout(Duration::from_mins(1), tasks.join_all()).await.expect("a task hangs");

        let retries: u64 = counts.into_iter().sum();
        let earned = (TASKS * CALLS_PER_TASK + retries) / 100;
        // An empty budget still allows one retry per second.
        let free = 1 + start.elapsed().as_secs();
        assert!(retries <= INITIAL_BUDGET + earned + free, "{retries} retries");
    }
}

/// Makes random calls, and returns the number of retries that they made.
async fn run_operations(retry: Retry) -> u64 {
    let mut retries = 0;
    for _ in 0..CALLS_PER_TASK {
        let mut attempts: u64 = 0;
        let operation = || {
            attempts += 1;
            ready(fastrand::bool())
        };
        let classify = |&succeeded: &bool| if succeeded { Next::Return } else { Next::Retry };

        // The last case cancels the call as soon as it has to wait.
        let _result = match fastrand::u8(0..3) {
            0 => Some(retry.run(operation, classify).await),
            1 => retry.run_within(Duration::from_millis(1), operation, classify).await,
            _ => retry.run(operation, classify).now_or_never(),
        };
        retries += attempts.saturating_sub(1);
    }
    retries
}
