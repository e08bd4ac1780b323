//! Cancellation bugs in published crates. Each module explains one, and has two kinds of test.
//!
//! A test called `checker` asserts what a user would expect, and requires the check to fail.
//! `--nocapture` shows its trace. A test called `plain_tokio` reproduces the bug without the checker.
//! So these tests pass for as long as the bugs exist.

use cancel_anywhere::{Checker, Coverage, Failure};

mod async_singleflight;
mod bb8;
mod kanal;
mod leaky_bucket;
mod mobc;
mod sqlx_in_memory;
mod sqlx_nested_begin;
mod sqlx_nested_commit;
mod sqlx_statements;
mod tokio_postgres;

const REAL_CLOCK_RETRIES: usize = 50;

/// Asserts that a cancellation made the check fail, with a trace that contains `symptom`.
#[track_caller]
fn assert_found(result: Result<Coverage, Failure>, symptom: &str) {
    let trace = result.expect_err("the bug is gone").to_string();
    println!("{trace}");
    assert!(!trace.contains("before any future was stopped"), "it fails even if left alone");
    assert!(trace.contains(symptom), "it fails for another reason");
}

/// On a busy machine a server can reply before its client waits, so this checks several times.
#[track_caller]
fn assert_found_on_real_clock(test: impl AsyncFn() + Copy + Send + Sync + 'static, symptom: &str) {
    let checker = Checker::new().real_clock().bound(1);
    let mut result = checker.run(test);
    for _ in 0..REAL_CLOCK_RETRIES {
        let Ok(coverage) = &result else { break };
        println!("Missed: {coverage}");
        result = checker.run(test);
    }
    assert_found(result, symptom);
}

/// Starts the future and drops it at its first wait, as a `select!` does if another branch is ready.
async fn lose_select(future: impl Future) {
    tokio::select! {
        biased;
        _ = future => {}
        () = async {} => {}
    }
}
