#![doc = include_str!("../README.md")]
#![expect(clippy::disallowed_methods, reason = "a backoff waits for time itself to pass")]

// `supervisor.rs` imports it as `crate::shutdown`.
use ::shutdown;

mod supervisor;

pub use supervisor::{Failure, Policy, Supervisor};
