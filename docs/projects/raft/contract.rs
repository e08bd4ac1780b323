//! Runs the recipe's tests of `figure2.rs` on the learner's file.

extern crate self as raft;

include!(env!("PROJECT_VARIANT"));
pub use variant as figure2;

#[path = "../../../consensus/raft/tests/contract/invariants.rs"]
mod invariants;
#[path = "../../../consensus/raft/tests/contract/rules.rs"]
mod rules;
#[path = "../../../consensus/raft/tests/contract/server.rs"]
mod server;
#[path = "../../../consensus/raft/tests/contract/simulation.rs"]
mod simulation;
