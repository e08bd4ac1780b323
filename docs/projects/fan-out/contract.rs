//! Runs the recipe's contract tests on the reader's file.

include!(env!("PROJECT_VARIANT"));

#[path = "../../../patterns/fan-out/tests/contract/cancellation.rs"]
mod cancellation;
#[path = "../../../patterns/fan-out/tests/contract/guarantees.rs"]
mod guarantees;
#[path = "../../../patterns/fan-out/tests/contract/in_worker_tasks.rs"]
mod in_worker_tasks;
#[path = "../../../patterns/fan-out/tests/contract/stress.rs"]
mod stress;

async fn sleep_seconds(seconds: u64) -> u64 {
    tokio::time::sleep(std::time::Duration::from_secs(seconds)).await;
    seconds
}

/// Awaits a future, but fails instead of hanging.
async fn finish<F: Future>(future: F) -> F::Output {
    // Without `biased`, the timer's wakeup could poll the future again and hide a lost wakeup.
    tokio::select! {
        biased;
        _ = sleep_seconds(60) => panic!("the fan-out hangs"),
        output = future => output,
    }
}
