//! Runs the recipe's contract tests on the reader's file.

include!(env!("PROJECT_VARIANT"));

#[path = "../../../patterns/rw-lock/tests/contract/guarantees.rs"]
mod guarantees;
#[path = "../../../patterns/rw-lock/tests/contract/stress.rs"]
mod stress;

/// The runner has a timeout of its own.
fn with_timeout(test: impl FnOnce()) {
    test();
}
