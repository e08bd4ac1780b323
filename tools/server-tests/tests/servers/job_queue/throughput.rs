//! Measures how the job queue's throughput grows with the number of callers. Concurrent calls share
//! a transaction (group commit), so more callers need fewer disk syncs per job.
//!
//! Run it with `cargo test --release -p server-tests -- --ignored throughput --nocapture`.

use job_queue::database::JobQueue;
use job_queue::database::Priority::Normal;
use test_support::sql::for_each_backend;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::{POLICY, finish_next, open};

const MAX_CALLS: u32 = 10_000;
const MAX_CALLS_PER_CALLER: u32 = 100;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "this is a measurement, not a test"]
async fn throughput() {
    for_each_backend("throughput", async |url| {
        let (backend, _) = url.split_once(':').unwrap();
        for callers in [1, 8, 64, 512] {
            let queue = open(&url, POLICY).await;
            let push = async |queue: JobQueue<u32>| queue.push(Normal, 7).await.unwrap();
            let finish = async |queue: JobQueue<u32>| _ = finish_next(&queue).await;

            let pushed = calls_per_second(&queue, callers, push).await;
            let finished = calls_per_second(&queue, callers, finish).await;
            eprintln!("{backend}, {callers} callers: {pushed:.0} pushed/s, {finished:.0} done/s");
        }
    })
    .await;
}

/// Repeats `call` in `callers` concurrent tasks, and returns their combined rate.
async fn calls_per_second<F: Future<Output = ()> + Send + 'static>(
    queue: &JobQueue<u32>,
    callers: u32,
    call: impl Fn(JobQueue<u32>) -> F + Copy + Send + 'static,
) -> f64 {
    let calls_per_caller = (MAX_CALLS / callers).min(MAX_CALLS_PER_CALLER);
    let start = Instant::now();

    let mut tasks = JoinSet::new();
    for _ in 0..callers {
        let queue = queue.clone();
        tasks.spawn(async move {
            for _ in 0..calls_per_caller {
                call(queue.clone()).await;
            }
        });
    }
    tasks.join_all().await;

    f64::from(callers * calls_per_caller) / start.elapsed().as_secs_f64()
}
