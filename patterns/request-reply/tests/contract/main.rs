//! Tests of the guarantees of the request-reply clients and their server.
//!
//! The client has two variants, `channel` and `lock`, which must pass the same tests. So those test
//! files are compiled once per variant and import that variant as `super::variant`.
//! (`#[path = "."]` finds the files in this folder.)

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]

#[path = "."]
mod channel {
    use request_reply::channel as variant;
    mod cancellation;
    mod guarantees;
    mod stress;
}

#[path = "."]
mod lock {
    use request_reply::lock as variant;
    mod cancellation;
    mod guarantees;
    mod stress;
}

// Tests that are compiled only once.
mod lock_cancellation;
mod mistakes;
mod server;
mod server_cancellation;

// Helpers for the tests.
mod fake_server;
mod support;
