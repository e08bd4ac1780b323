//! Tests of the fan-out's guarantees.
//!
//! Every variant must pass the same tests, so each test file is compiled once per variant and
//! imports that variant as `super::variant`. (`#[path = "."]` finds the files in this folder.)

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]
#![expect(clippy::disallowed_methods, reason = "the tests sleep on a paused clock")]

use std::panic::AssertUnwindSafe;

use futures_util::FutureExt;

#[path = "."]
mod channel {
    pub(crate) use fan_out::channel as variant;
    mod cancellation;
    mod guarantees;
    mod in_worker_tasks;
    mod stress;
}

#[path = "."]
mod lock {
    pub(crate) use fan_out::lock as variant;
    mod cancellation;
    mod guarantees;
    mod in_worker_tasks;
    mod stress;
}

#[path = "."]
mod in_task {
    use fan_out::in_task as variant;
    mod cancellation;
    mod guarantees;
    mod stress;
}

mod borrowing;
mod in_callers_task;
mod programs;
#[path = "mistakes.rs"]
mod wrong_on_purpose;

#[tokio::test(start_paused = true)]
async fn random_programs_keep_the_guarantees() {
    use programs::Api::{Channel, ForEach, InOrder, InTask, Lock, TryFanOut, TryForEach};

    let apis = [Channel, Lock, InTask, TryFanOut, InOrder, ForEach, TryForEach];
    for seed in 0..5_000 {
        let program = programs::Program::random(seed, &apis);
        // The paused clock only advances once all worker tasks are waiting.
        let run = programs::run(program.clone(), async || _ = sleep_seconds(1).await);
        assert!(AssertUnwindSafe(run).catch_unwind().await.is_ok(), "{program:?}");
    }
}

/// Work that takes `seconds` and returns that number.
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

/// Awaits a future, but fails if that takes more than `max_polls` polls.
///
/// A timeout would not do, because the paused clock stands still while a task spins.
async fn finish_in_polls<F: Future>(max_polls: usize, future: F) -> F::Output {
    let mut future = std::pin::pin!(future);
    let mut polls = 0;
    let counted = std::future::poll_fn(|context| {
        polls += 1;
        assert!(polls <= max_polls, "{max_polls} polls are not enough");
        future.as_mut().poll(context)
    });
    finish(counted).await
}
