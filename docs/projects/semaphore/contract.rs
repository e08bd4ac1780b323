//! Runs the recipe's contract tests on the reader's file.

include!(env!("PROJECT_VARIANT"));

#[path = "../../../patterns/semaphore/tests/contract/cancellation.rs"]
mod cancellation;
#[path = "../../../patterns/semaphore/tests/contract/guarantees.rs"]
mod guarantees;
#[path = "../../../patterns/semaphore/tests/contract/stress.rs"]
mod stress;
