//! Tests of the in-memory variant. The database variant is tested in `tools/testing/server-tests`.

mod cancellation;
mod guarantees;
mod stress;
#[path = "mistakes.rs"]
mod wrong_on_purpose;
