//! Tests of the in-memory variants. The database variant is tested in `tools/server-tests`.
//!
//! Every variant must pass the same tests, so each test file is compiled once per variant and
//! imports that variant as `super::variant`. (`#[path = "."]` finds the files in this folder.)

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]

#[path = "."]
mod channel {
    use job_queue::channel as variant;
    mod cancellation;
    mod guarantees;
    mod stress;

    /// The dispatcher sends a job to a waiting `next` even if that future is no longer polled.
    const UNPOLLED_NEXT_HOLDS_A_JOB: bool = true;
}

#[path = "."]
mod lock {
    use job_queue::lock as variant;
    mod cancellation;
    mod guarantees;
    mod stress;

    /// A job only leaves the queue while `next` is being polled.
    const UNPOLLED_NEXT_HOLDS_A_JOB: bool = false;
}

mod mistakes;
