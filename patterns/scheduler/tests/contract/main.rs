//! Tests of the scheduler's guarantees.
//!
//! Every variant must pass the same tests, so each test file is compiled once per variant and
//! imports that variant as `super::variant`. (`#[path = "."]` finds the files in this folder.)

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]
#![allow(clippy::disallowed_methods, reason = "the tests sleep on a paused clock")]

#[path = "."]
mod channel {
    use scheduler::channel as variant;
    mod cancellation;
    mod cron;
    mod guarantees;
    mod stress;
}

#[path = "."]
mod lock {
    use scheduler::lock as variant;
    mod cancellation;
    mod cron;
    mod guarantees;
    mod stress;
}

mod mistakes;
