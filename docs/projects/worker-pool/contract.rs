//! Runs the recipe's contract tests on the reader's file.

include!(env!("PROJECT_VARIANT"));

#[path = "../../../patterns/worker-pool/tests/contract/cancellation.rs"]
mod cancellation;
#[path = "../../../patterns/worker-pool/tests/contract/guarantees.rs"]
mod guarantees;
#[path = "../../../patterns/worker-pool/tests/contract/stress.rs"]
mod stress;

/// The runner has a timeout of its own.
fn with_timeout(test: impl FnOnce()) {
    test();
}
