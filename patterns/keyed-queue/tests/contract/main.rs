//! Tests of the keyed queue's guarantees.
//!
//! Every variant must pass the same tests, so each test file is compiled once per variant and
//! imports that variant as `super::variant`. (`#[path = "."]` finds the files in this folder.)

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]
#![expect(clippy::disallowed_methods, reason = "the tests sleep on a paused clock")]

#[path = "."]
mod channel {
    use keyed_queue::channel as variant;
    mod cancellation;
    mod guarantees;
    mod latency;
    mod stress;
}

#[path = "."]
mod lock {
    use keyed_queue::lock as variant;
    mod cancellation;
    mod guarantees;
    mod latency;
    mod stress;
}

mod mistakes;
