#![doc = include_str!("../README.md")]
#![expect(clippy::disallowed_methods, reason = "a backoff waits for time itself to pass")]

mod supervisor;

pub use supervisor::{Failure, Policy, Supervisor};
