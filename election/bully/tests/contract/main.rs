//! Tests of the Bully algorithm and of the two variants that drive it.
//!
//! Every variant must pass the same tests, so `guarantees.rs` is compiled once per variant and
//! imports that variant as `super::variant`. (`#[path = "."]` finds the file in this folder.)

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]

mod adapter;
mod algorithm; // Tests start in alphabetical order, and these say best which rule is broken.
mod message_counts;
mod model_check;
mod simulation;
#[path = "mistakes.rs"]
mod wrong_on_purpose;

#[path = "."]
mod channel {
    use bully::channel as variant;
    mod burst;
    mod guarantees;

    const INBOX_CAPACITY: Option<usize> = Some(64);
}

#[path = "."]
mod lock {
    use bully::lock as variant;
    mod guarantees;

    const INBOX_CAPACITY: Option<usize> = None;
}
