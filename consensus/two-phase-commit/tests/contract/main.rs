//! Tests of the guarantees of two-phase commit.
//!
//! Every variant must pass the same tests, so their test files are compiled once per variant and
//! import its coordinator as `super::Coordinator`. (`#[path = "."]` finds the files in this folder.)

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]

#[path = "."]
mod channel {
    use two_phase_commit::channel::Coordinator;
    mod guarantees;
    mod kill_stress;
    #[expect(clippy::disallowed_methods, reason = "examples may sleep")]
    #[path = "../../examples/bank/node.rs"]
    mod node;
    mod recovery;
    mod stress;
}

#[path = "."]
mod lock {
    use two_phase_commit::lock::Coordinator;
    mod guarantees;
    mod kill_stress;
    #[expect(clippy::disallowed_methods, reason = "examples may sleep")]
    #[path = "../../examples/bank/node.rs"]
    mod node;
    mod recovery;
    mod stress;
}

#[path = "../../examples/bank/account.rs"]
mod account;
mod crashes;
mod damage;
mod logs;
mod rules;
mod support;
#[path = "mistakes.rs"]
mod wrong_on_purpose;
