//! Runs the recipe's contract tests on the reader's file.

include!(env!("PROJECT_VARIANT"));

#[path = "../../../patterns/pipeline/tests/contract/guarantees.rs"]
mod guarantees;
#[path = "../../../patterns/pipeline/tests/contract/stress.rs"]
mod stress;

/// The runner has a timeout of its own.
fn with_timeout(test: impl FnOnce()) {
    test();
}

fn wait_until_unique(alive: &std::sync::Arc<()>) {
    while std::sync::Arc::strong_count(alive) > 1 {
        std::thread::yield_now();
    }
}
