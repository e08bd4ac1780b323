//! Runs the recipe's contract tests on the reader's file.

include!(env!("PROJECT_VARIANT"));

#[path = "../../../patterns/pipeline/tests/contract/guarantees.rs"]
mod guarantees;
#[path = "../../../patterns/pipeline/tests/contract/stress.rs"]
mod stress;
#[path = "../../../patterns/pipeline/tests/contract/unscoped.rs"]
mod unscoped;

use unscoped::{map, stage};

/// The runner has a timeout of its own.
fn with_timeout(test: impl for<'scope> FnOnce(&'scope std::thread::Scope<'scope, '_>)) {
    std::thread::scope(|scope| test(scope));
}

fn wait_until_unique(alive: &std::sync::Arc<()>) {
    while std::sync::Arc::strong_count(alive) > 1 {
        std::thread::yield_now();
    }
}
